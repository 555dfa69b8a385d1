package config

import (
	"slices"
	"strings"
	"testing"

	"pen/state"
)

func TestOptionsThatTheEngineIgnoresAreWarnedAbout(t *testing.T) {
	const (
		direct = " has no effect with dsr_if"
		udp    = " has no effect with protocol udp"
	)
	for text, want := range map[string][]string{
		"dsr_if eth0\nhttp\nproxy_out v2\nidle_timeout 30":        {"idle_timeout" + direct, "proxy_out" + direct, "http" + direct},
		"dsr_if eth0\nserver 0 backup":                            nil,
		"dsr_if eth0\nserver 0 backup sticky":                     {"server 0: sticky" + direct + ": connections to a backup are reset when a preferred server is back; remove sticky, or dsr_if to keep them"},
		"dsr_if eth0\nprotocol udp\nqueue 5":                      {"queue" + direct},
		"dsr_if eth0\nroundrobin\nhealth tcp\nslow_start 9":       nil,
		"dsr_if eth0\nconn_max auto\nclients_max 100000\nno http": nil,
		"protocol udp\nkeepalive\nproxy_out v2\nidle_timeout 30":  {"keepalive" + udp},
		"protocol udp\nhttp_forwarded keep":                       {"http_forwarded" + udp}, // and not also "without http"
		"udp_dns":                                                 {"udp_dns has no effect without protocol udp"},
		"acl lb permit 10.0.0.0/8\ntarpit_acl lb":                 {"tarpit_acl has no effect without dsr_if"},
		"http\nproxy_out v2\nidle_timeout 30\nkeepalive":          nil,
	} {
		statements := read(t, "listen 10.0.0.10:80\nserver 0 address 10.0.0.21 port 80\n"+text+"\n")
		var got []string
		for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
			if got = append(got, f.What); f.Severity != SeverityWarning || f.Line < 3 {
				t.Errorf("%q: got %v, want a warning at the line of its keyword", text, f)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q:\ngot  %q\nwant %q", text, got, want)
		}
	}
}

func TestEveryOptionIsWritten(t *testing.T) {
	s := &state.Service{Name: state.DefaultService, Settings: state.Defaults()}
	s.Listen.Text = "80"
	lines := append(serviceLines(s), globalLines(state.New().View())...)
	for _, o := range state.Options() {
		if !slices.ContainsFunc(lines, func(l settingLine) bool { return strings.TrimPrefix(l.subject, s.Name+"/") == o.String() }) {
			t.Errorf("write has no line for %v: add it to extensionOptions", o)
		}
	}
}
