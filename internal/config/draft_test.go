package config

import (
	"strings"
	"testing"
)

func drafted(t *testing.T, d *Draft) string {
	t.Helper()
	var b strings.Builder
	if _, err := d.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func addTo(t *testing.T, d *Draft, service, line string) {
	t.Helper()
	if err := d.Add(service, strings.Fields(line)...); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
}

func TestDraftHasWhatServicesShareInDefaults(t *testing.T) {
	var d Draft
	addTo(t, &d, "", "drain_timeout 30")
	for service, idle := range map[string]string{"web": "60", "mail": "60", "dns": "5"} {
		d.service("web") // the first, whatever the order of the map
		addTo(t, &d, service, "listen "+map[string]string{"web": "80", "mail": "25", "dns": "53"}[service])
		addTo(t, &d, service, "idle_timeout "+idle)
	}
	addTo(t, &d, "mail", "roundrobin")
	got := drafted(t, &d)
	for _, want := range []string{
		"drain_timeout 30\n\ndefaults\nidle_timeout 60\n\nservice web\nlisten 80\n",
		"service mail\nlisten 25\nroundrobin\n", "service dns\nlisten 53\nidle_timeout 5\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwithout\n%s", got, want)
		}
	}
	for service, want := range map[string]int{"web": 60, "mail": 60, "dns": 5} {
		if s := serviceFrom(t, got, service); s.Idle != want {
			t.Errorf("service %s: idle_timeout %d, want %d", service, s.Idle, want)
		}
	}
}

func TestDraftOfOneServiceNamesNone(t *testing.T) {
	var d Draft
	addTo(t, &d, "web", "listen 80")
	d.Comment("web", "two\nlines")
	equal(t, "file", drafted(t, &d), "listen 80\n# two lines\n")
}

func TestDraftAcceptsNothingThatPenRefuses(t *testing.T) {
	var d Draft
	for _, words := range [][]string{{"listne", "80"}, {"listen"}, {"listen", "80 81"}, {"listen", ""}, {"listen", "80", "#"}, {"timeout", "1\n2"}} {
		if err := d.Add("web", words...); err == nil {
			t.Errorf("%q was taken", words)
		}
	}
	equal(t, "file", drafted(t, &d), "")
}
