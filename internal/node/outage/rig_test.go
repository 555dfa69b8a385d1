package outage_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/internal/config"
	"pen/internal/node/outage"
	"pen/proxy"
	"pen/state"
	"pen/test/lib/rig"
)

// Parts of the sites. A semicolon separates lines.
const (
	servers = "server web1 10.0.0.1:80;server web2 10.0.0.2:80"
	checked = "health http /health 200;" + servers

	plain    = "service site;listen 8080;http;" + checked
	redirect = "service plain;listen 8080;http;redirect https 8443;"
	secure   = "service site;listen 8443;http;ssl_certificate www.pem;" + checked
	split    = "service front;listen 8080;http;route www.test site;service site;" + checked
	many     = "service front;listen 8443;http;ssl_certificate www.pem shop.pem;route www.test site;route shop.test shop;" +
		"service site;" + checked + ";service shop;server shop1 10.0.0.3:80"
	unknown = ";service unknown;respond 404"
	relay   = "service site;listen 8080;" + servers
	account = "acme_account a@example.com;"
)

// certificateDir returns a directory with the certificates that sites name.
func certificateDir(t testing.TB) string {
	dir, later := t.TempDir(), time.Now().AddDate(0, 3, 0)
	rig.WriteFile(t, dir, "www.pem", rig.CertificateFor(t, later, "www.test"))
	rig.WriteFile(t, dir, "shop.pem", rig.CertificateFor(t, later, "shop.test"))
	rig.WriteFile(t, dir, "both.pem", rig.CertificateFor(t, later, "www.test", "shop.test"))
	rig.WriteFile(t, dir, "star.pem", rig.CertificateFor(t, later, "*.test"))
	rig.WriteFile(t, dir, "expired.pem", rig.CertificateFor(t, time.Now().Add(-time.Hour), "www.test"))
	inAYear := time.Now().AddDate(1, 0, 0) // a certificate lasts a year
	rig.WriteFile(t, dir, "fresh.pem", rig.CertificateFor(t, inAYear.Add(time.Minute), "www.test"))
	rig.WriteFile(t, dir, "future.pem", rig.CertificateFor(t, inAYear.AddDate(0, 0, 2), "www.test"))
	return dir
}

// viewOf returns the settings of a file in dir. more does what no file can.
func viewOf(t testing.TB, dir, lines string, more ...state.Op) *state.View {
	t.Helper()
	text := strings.ReplaceAll(lines, ";", "\n")
	statements, err := config.ParseReader(filepath.Join(dir, "pen.conf"), strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	plan, err := config.Planner{}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	view, err := plan.View.Preview(state.Command{Ops: append([]state.Op{state.SetLevel{Level: state.NewestLevel}}, more...)})
	if err != nil {
		t.Fatal(err)
	}
	return view
}

// edit returns lines with pairs of old and new texts replaced.
func edit(lines string, pairs ...string) string {
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(lines, pair[0]) {
			panic(fmt.Sprintf("no %q in %q", pair[0], lines))
		}
		lines = strings.ReplaceAll(lines, pair[0], pair[1])
	}
	return lines
}

// find returns the outages of a change, a line for each, and the rounds that they have needed. Servers work at
// ports 80 and 443, unless the check is for /helth. Those at port 99 cannot be tried.
func find(t testing.TB, c outage.Change) (outages, rounds string) {
	c.Now = state.At(time.Now())
	var asked []string
	all := outage.Find(t.Context(), c, func(_ context.Context, side outage.Side, services []string) (results []outage.Result) {
		view, name := c.Before, "old "
		if side == outage.After {
			view, name = c.After, "new "
		}
		asked = append(asked, name+strings.Join(services, " "))
		for _, service := range services {
			results = append(results, try(view.Service(service), c.Now))
		}
		return results
	})
	return textOf(all), strings.Join(asked, ", ")
}

func try(s *state.Service, now state.Time) outage.Result {
	r := outage.Result{Failure: "dead"}
	for _, slot := range proxy.Candidates(s, now) {
		switch port := s.Servers[slot].Port; {
		case port == 99:
			r = outage.Result{Failure: "not checked", Unsure: true}
		case (port == 80 || port == 443) && !strings.Contains(s.Health.Check, "/helth"):
			return outage.Result{}
		}
	}
	return r
}

func textOf(all []outage.Outage) string {
	var lines []string
	for _, o := range all {
		line := o.Service + ": " + o.Text
		if o.Unsure {
			line = "unsure " + line
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
