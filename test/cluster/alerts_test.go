//go:build linux

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const monitoring = "../../deploy/monitoring/"

// scrape is what all nodes tell Prometheus at one moment: the series and their values.
type scrape struct {
	at     time.Time
	series map[string]float64
}

var exportedLine = regexp.MustCompile(`(?m)^(pen_[a-z_]+)(?:\{(.*)\})? (\S+)$`)

func (s *suite) scrape(t testing.TB) scrape {
	t.Helper()
	all := scrape{time.Now(), map[string]float64{}}
	for _, n := range s.Nodes {
		labels := fmt.Sprintf(`job="pen",instance="%s:9100"`, n.Addr)
		text, err := n.Run(t.Context(), "curl", "-s", "--max-time", "2", "http://127.0.0.1:9100/metrics")
		all.series["up{"+labels+"}"] = 0
		if err != nil {
			continue
		}
		all.series["up{"+labels+"}"] = 1
		for _, m := range exportedLine.FindAllStringSubmatch(text, -1) {
			value, err := strconv.ParseFloat(m[3], 64)
			must(t, err)
			if m[2] != "" {
				m[2] = "," + m[2]
			}
			all.series[m[1]+"{"+labels+m[2]+"}"] = value
		}
	}
	return all
}

// names are the metrics of a scrape.
func (s scrape) names() map[string]bool {
	all := map[string]bool{}
	for series := range s.series {
		name, _, _ := strings.Cut(series, "{")
		all[name] = true
	}
	return all
}

// expression is a test for promtool: which alerts fire when things go on for so long as they did
// between two scrapes.
type expression struct {
	Interval string              `json:"interval"`
	Series   []map[string]string `json:"input_series"`
	Tests    []map[string]any    `json:"promql_expr_test"`
	Alerts   []map[string]any    `json:"alert_rule_test,omitempty"`
}

// lasting makes of two scrapes, a second or so apart, hours or minutes of the same. Time begins at
// 0 there.
func lasting(before, after scrape, alerts ...string) expression {
	e := expression{Interval: "1m"}
	minutes, only := 15, regexp.MustCompile("")
	switch {
	case slices.Contains(alerts, "PenDrainForgotten"):
		minutes, only = 25*60, regexp.MustCompile("drain") // a day of all is much to look at
	case slices.Contains(alerts, "PenVersionsDiffer"):
		minutes = 61
	}
	for _, series := range slices.Sorted(maps.Keys(after.series)) {
		value, step := after.series[series], 0.0
		name, _, _ := strings.Cut(series, "{")
		if !only.MatchString(series) {
			continue
		}
		switch {
		case strings.HasSuffix(name, "_timestamp_seconds") && value > 0:
			value -= float64(after.at.Unix()) - float64(minutes*60)
		case strings.HasSuffix(name, "_total"):
			step = (value - before.series[series]) / after.at.Sub(before.at).Seconds() * 60
		}
		e.Series = append(e.Series, map[string]string{"series": series, "values": fmt.Sprintf("%f+%fx%d", value, max(step, 0), minutes)})
	}
	test := func(expr string, value int) {
		e.Tests = append(e.Tests, map[string]any{"expr": expr, "eval_time": fmt.Sprintf("%dm", minutes), "exp_samples": []map[string]any{{"labels": "{}", "value": value}}})
	}
	if len(alerts) == 0 {
		test(`count(ALERTS{alertstate="firing"}) or vector(0)`, 0)
	}
	for _, a := range alerts {
		test(fmt.Sprintf(`clamp_max(count(ALERTS{alertstate="firing",alertname=%q}), 1) or vector(0)`, a), 1)
	}
	return e
}

// alarms gathers what nodes export while things go wrong, and which alerts are to fire then.
type alarms struct {
	*suite
	tests []expression
	seen  map[string]bool
}

func (a *alarms) when(t testing.TB, until func(scrape) bool, fire ...string) {
	t.Helper()
	var before scrape
	poll.Until(t, rig.Patience, func() bool { before = a.scrape(t); return until(before) }, func() string {
		return fmt.Sprintf("%v: what happened is not exported", fire)
	})
	time.Sleep(time.Second) // counters count on
	after := a.scrape(t)
	if a.seen == nil {
		a.seen = map[string]bool{}
	}
	maps.Copy(a.seen, after.names())
	a.tests = append(a.tests, lasting(before, after, fire...))
}

// judge has promtool look whether they fire.
func (a *alarms) judge(t testing.TB) {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	rig.Need(t, err == nil, "promtool")
	rules, err := filepath.Abs(monitoring + "alerts.yml")
	must(t, err)
	text, err := json.Marshal(map[string]any{"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": a.tests}) // JSON is YAML
	must(t, err)
	file := filepath.Join(t.TempDir(), "tests.yml")
	must(t, os.WriteFile(file, text, 0o644))
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%.8000s", err, out)
	}
}

// exports waits for a series with that value.
func exports(series string, value float64) func(scrape) bool {
	return exportsWhere(series, func(v float64) bool { return v == value })
}

func exportsWhere(series string, is func(float64) bool) func(scrape) bool {
	pattern := regexp.MustCompile(series)
	return func(s scrape) bool {
		for name, v := range s.series {
			if is(v) && pattern.MatchString(name) {
				return true
			}
		}
		return false
	}
}

func TestIntendedRefusalsFireNoAlert(t *testing.T) {
	var a alarms
	fire := []string{"PenClientsRefused"}
	for reason, want := range map[string][]string{"banned": nil, "tls_revoked": nil, "path": nil, "auth": nil, "auth_unavailable": fire, "acl": fire} {
		series := fmt.Sprintf(`pen_service_refused_total{job="pen",service="shop",reason=%q}`, reason)
		after := scrape{time.Unix(1, 0), map[string]float64{series: 1}}
		a.tests = append(a.tests, lasting(scrape{at: time.Unix(0, 0)}, after, want...))
	}
	a.judge(t)
}

func TestTheCertificateAlertAllowsForTheLifetime(t *testing.T) {
	const hour, day = 3600, 86400
	var a alarms
	for _, c := range []struct {
		left, lifetime float64 // lifetime 0: a node of 1.2.0, which does not export it
		fire           []string
	}{
		{8 * hour, day, nil},
		{5 * hour, day, []string{"PenCertificateEnds"}},
		{15 * day, 90 * day, nil},
		{13 * day, 90 * day, []string{"PenCertificateEnds"}},
		{13 * day, 0, []string{"PenCertificateEnds"}},
	} {
		const labels = `{job="pen",service="shop"}`
		s := scrape{time.Unix(0, 0), map[string]float64{"pen_service_certificate_end_timestamp_seconds" + labels: c.left}}
		if c.lifetime > 0 {
			s.series["pen_service_certificate_lifetime_seconds"+labels] = c.lifetime
		}
		a.tests = append(a.tests, lasting(s, s, c.fire...))
	}
	a.judge(t)
}

func TestAnExpiredCertificateIsAnOutage(t *testing.T) {
	s := scrape{time.Unix(0, 0), map[string]float64{`pen_problem{job="pen",kind="certificates",level="critical",service="shop"}`: 1}}
	var a alarms
	a.tests = append(a.tests, lasting(s, s, "PenCertificateEnds", "PenOutage"))
	a.judge(t)
}

func TestMaintenanceAndBansFireNoAlert(t *testing.T) {
	const (
		failed  = `pen_http_responses_total{job="pen",service="shop",server="none",class="5xx"}`
		planned = `pen_service_maintenance_responses_total{job="pen",service="shop"}`
		banned  = `pen_service_refused_total{job="pen",service="shop",reason="banned"}`
	)
	var a alarms
	perSecond := func(series map[string]float64, fire ...string) {
		a.tests = append(a.tests, lasting(scrape{at: time.Unix(0, 0)}, scrape{time.Unix(1, 0), series}, fire...))
	}
	perSecond(map[string]float64{failed: 10, planned: 10, banned: 10})
	perSecond(map[string]float64{failed: 10, planned: 5}, "PenRequestsFail")
	perSecond(map[string]float64{failed: 10}, "PenRequestsFail") // a node of 1.2.0
	a.judge(t)
}

// The alerts fire on what nodes export while things go wrong, and none fires while all is well.
// Dashboard and alerts ask for nothing that is not exported.
func TestAlertsFireOnRealFailures(t *testing.T) {
	a := &alarms{suite: prepare(t, "metrics 9100", "conn_max 300", "service tls", "listen 443", "ssl_certificate "+certificate(t), "server 0 address 10.0.1.1 port 80",
		"service site", "listen 8080", "http", "server 0 address 10.0.1.1 port 80")}
	must(t, a.Nodes[2].Disk())
	must(t, a.Start(a.Nodes...))
	a.well(t)
	holder := a.holder(t)
	other := a.others(holder)[0]
	a.when(t, exports("^pen_cluster_holders_seen.*quorum", 1), "PenCertificateEnds") // it is made for a day
	a.ask(t, holder, "no", "service", "tls")
	a.when(t, func(s scrape) bool {
		return !s.names()["pen_service_certificate_end_timestamp_seconds"] && !s.names()["pen_problem"]
	})

	// Neither maintenance nor a retired slot is a server that is down, and neither hides an outage.
	a.ask(t, holder, "server", "0", "state", "maint")
	a.ask(t, holder, "server", "7", "address", "0.0.0.0", "port", "80")
	a.when(t, exports(`^pen_server_state.*maint`, 1))
	a.ask(t, holder, "server", "0", "state", "ready")

	on(t, other, dropsPort80("input"))
	a.when(t, exports(`^pen_problem\{.*kind="firewall"`, 1), "PenProblem")
	for _, n := range a.others(other) {
		on(t, n, dropsPort80("input"))
	}
	a.when(t, exports(`^pen_problem\{.*kind="firewall",level="critical"`, 1), "PenOutage")
	for _, n := range a.Nodes {
		on(t, n, "nft delete table inet fw")
	}
	a.lists(t, holder)
	holder = a.holder(t)
	other = a.others(holder)[0]

	must(t, a.Nodes[2].Fill())
	a.when(t, exports("^pen_data_dir_free_bytes", 0), "PenDiskNearlyFull")
	must(t, a.Nodes[2].Free())

	a.ask(t, holder, "server", "0", "state", "drain")
	a.ask(t, holder, "cluster", "drain", other.Name)
	a.when(t, exports("^pen_cluster_member_drained", 1), "PenDrainForgotten")
	a.ask(t, holder, "cluster", "undrain", other.Name)
	a.ask(t, holder, "server", "0", "state", "ready")

	a.ask(t, holder, "acl", "1", "deny", "0.0.0.0/0")
	a.ask(t, holder, "client_acl", "1")
	a.whileClientsCome(func() { a.when(t, func(scrape) bool { return true }, "PenClientsRefused") })
	a.ask(t, holder, "client_acl", "0")

	fail := func(int) {
		_, _ = a.RunClient(t.Context(), "curl", "-s", "--max-time", "2", fmt.Sprintf("http://%s:8080/error?[1-5]", lab.VIP))
	}
	a.whileRepeating(fail, func() {
		a.when(t, exports(`^pen_problem\{.*kind="server_errors"`, 1), "PenServerErrors", "PenRequestsFail")
	})
	a.ask(t, holder, "no", "service", "site")

	var guests []net.Conn
	for range 310 { // ten too many
		if c, err := a.Connect(fmt.Sprintf("%s:%d", lab.VIP, lab.Port), time.Second); err == nil {
			guests = append(guests, c)
		}
	}
	a.when(t, exportsWhere("^pen_service_connections_waiting", func(v float64) bool { return v > 0 }), "PenServiceFull")
	for _, c := range guests {
		c.Close()
	}

	for _, web := range a.Servers {
		web.Stop()
	}
	a.whileClientsCome(func() {
		a.when(t, func(now scrape) bool {
			away := 0
			for series, v := range now.series {
				if v == 1 && strings.HasPrefix(series, "pen_server_blacklisted") && strings.Contains(series, holder.Addr.String()+":") {
					away++
				}
			}
			return away == len(a.Servers)
		}, "PenServerAway", "PenNoServer")
	})
	for _, web := range a.Servers {
		must(t, web.Start())
	}

	restart := func() {
		a.Pen(other).Signal(syscall.SIGKILL)
		_, _ = a.Pen(other).Wait(rig.Patience)
		must(t, a.Start(other))
	}
	file := filepath.Join(other.Dir, "pen.cfg")
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, append(text, "timeout 7\n"...), 0o644))
	restart()
	a.when(t, exports("^pen_cluster_member_file_differs", 1), "PenFileDiffers")
	if long { // another version has to be built, whose file is not compared
		old := t.TempDir()
		must(t, os.Chmod(old, 0o755))
		must(t, rig.Build(old, "-ldflags=-X main.version=9.9"))
		a.Install(other, old)
		restart()
		a.when(t, exports(`^pen_.*version="9\.9"`, 1), "PenVersionsDiffer")
	}

	for _, n := range a.others(holder) {
		n.Signal(syscall.SIGKILL)
	}
	a.when(t, func(s scrape) bool {
		return exports(`^pen_problem\{.*kind="no_holder"`, 1)(s) && exports("^pen_cluster_has_quorum", 0)(s)
	}, "PenDown", "PenNoHolder", "PenNoQuorum", "PenNodeAway")
	holder.Signal(syscall.SIGKILL)
	a.when(t, func(s scrape) bool { return !exports("^up", 1)(s) }, "PenAllDown")
	a.judge(t)
	for _, name := range []string{"alerts.yml", "grafana.json"} {
		text, err := os.ReadFile(monitoring + name)
		must(t, err)
		for _, asked := range regexp.MustCompile(`\bpen_[a-z_]+`).FindAllString(string(text), -1) {
			if !a.seen[asked] {
				t.Errorf("%s asks for %s, which no node has exported", name, asked)
			}
		}
	}
}

// whileClientsCome does something while a client comes again and again.
func (s *suite) whileClientsCome(do func()) {
	s.whileRepeating(func(i int) { _, _, _ = s.Fetch(i % 20) }, do)
}

func (s *suite) whileRepeating(again func(i int), do func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		for i := 0; ctx.Err() == nil; i++ {
			again(i)
			time.Sleep(10 * time.Millisecond)
		}
	}()
	do()
	stop()
	<-gone
}

// Two nodes that do not hear each other both hold the addresses, and a change that is forced on one
// of them waits.
func TestAlertsOfAPairThatIsCut(t *testing.T) {
	a := &alarms{suite: pair(t, "metrics 9100")}
	must(t, a.Partition(one(a.Nodes[0]), one(a.Nodes[1])))
	for _, n := range a.Nodes {
		a.awaitStatus(t, n, fallbackPatience, "HOLDER(fallback)")
	}
	a.ask(t, a.Nodes[0], "cluster", "force", "server", "0", "max", "77")
	a.when(t, exports("^pen_cluster_forced_changes", 1), "PenChangeWaits", "PenTwoHolders", "PenNoQuorum")
	a.judge(t)
}
