package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestFollowIsReadAndWritten(t *testing.T) {
	const web = "listen 80\nserver 0 address 10.0.0.1 port 80\nservice tls\nlisten 443\nserver 0 address 10.0.0.1 port 443\n"
	followed := planned(t, web+"follow default\n")
	if got := followed.View.Service("tls").Follow; got != "default" {
		t.Errorf("got %q", got)
	}
	text := writtenPlan(t, followed)
	if !strings.Contains(text, "\nfollow default\n") {
		t.Errorf("not in\n%s", text)
	}
	if got := planned(t, text+"service tls\nno follow\n").View.Service("tls").Follow; got != "" {
		t.Errorf("taken back: got %q", got)
	}
	for line, want := range map[string]string{
		"follow default":             "",
		"follow tls":                 "8:1 error: service tls: follow tls: a service cannot follow itself",
		"follow web":                 "8:1 error: service tls: follow web: unknown service",
		"follow default\nroundrobin": "8:1 error: service tls: follow has no effect with roundrobin, which chooses for each connection",
		"follow other\nservice other\nlisten 90\nserver 0 address 10.0.0.9 port 1": "8:1 warning: service tls: follow other has no effect: no server of that service has an address that is also here",
	} {
		statements := read(t, "# a\n# b\n"+web+line+"\n")
		var got []string
		for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
			got = append(got, fmt.Sprintf("%d:%d %s: %s", f.Line, f.Column, f.Severity, f.What))
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%s: got %s, want %s", line, all, want)
		}
	}
}
