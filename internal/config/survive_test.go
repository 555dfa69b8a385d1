package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestSurviveIsReportedWhereItCannotWork(t *testing.T) {
	const (
		cluster = "cluster shop\ncluster_key k\npeers 10.0.0.11 10.0.0.12 10.0.0.13\nvip 10.0.0.10/24\nlisten 80\n"
		none    = "survive has no effect "
	)
	sameSubnet := func(virtual []netip.Addr, server netip.Addr) netip.Addr {
		if netip.PrefixFrom(virtual[0], 24).Contains(server) {
			return virtual[0]
		}
		return netip.Addr{}
	}
	checker := Checker{Machine: func(p *Plan, _ Faults) (all []Problem) {
		if s := p.View.Service(""); SurviveObstacle(s, &p.Local) == "" {
			if err := CheckSurviveSources(s, &p.Local, sameSubnet); err != nil {
				all = append(all, Problem{Service: s.Name, Keyword: "survive", Err: fmt.Errorf("survive: %w", err), Warning: true})
			}
		}
		return all
	}}
	const resets = "survive only resets the clients of a failed holder "
	for text, want := range map[string]string{
		cluster:                  "",
		cluster + "protocol udp": "",
		cluster + "proxy_out v2\nsource 10.0.0.10": "",
		"listen 80":                       none + "without a cluster and a vip",
		cluster + "http":                  resets + "with http: only this node knows the state of the requests",
		cluster + "ssl_certificate a.pem": resets + "with TLS that pen terminates: only this node has its keys",
		cluster + "ssl_servers insecure":  resets + "with ssl_servers: only this node has the keys",
		cluster + "source 10.0.0.11":      resets + "with source 10.0.0.11, which is not a virtual address",
		cluster + "transparent":           resets + "with transparent: the servers' connections must come from a virtual address",
		cluster + "listen 10.0.0.11:80":   none + "with listen 10.0.0.11:80, which is not a virtual address",
		cluster + "dsr_if eth0":           none + "with dsr_if",
		cluster + "route a.test a\nservice a\ndummy\nservice default":                    none + "on route a.test: service a needs its own survive",
		cluster + "server 1 address 10.0.1.1 port 80\nserver 2 address 10.0.1.1 port 81": "survive: no virtual address leads to 10.0.1.1",
	} {
		statements := read(t, text+"\nserver 0 address 10.0.0.21 port 80\nsurvive\n")
		got := slices.DeleteFunc(checker.Examine(plan(t, statements), statements), func(f Finding) bool { return !strings.HasPrefix(f.What, "survive") })
		switch {
		case want == "" && len(got) == 0:
		case len(got) != 1 || got[0].What != want || got[0].Strict != strings.HasPrefix(want, none+"with") || got[0].Line != statements[len(statements)-1].Pos.Line:
			t.Errorf("%q: got %v, want the finding %q at the line of survive", text, got, want)
		}
	}
}
