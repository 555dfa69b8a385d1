package checks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// The checks run for every change. Allocations stand for their cost: unlike time, they do not
// depend on the machine's load.
func TestChecksCostInProportionToTheServices(t *testing.T) {
	cost := func(services int) float64 {
		var text strings.Builder
		text.WriteString("cluster shop\ncluster_key key\npeers 10.0.0.11 10.0.0.12 10.0.0.13\nvip 10.0.0.10/24\n")
		for i := range services {
			fmt.Fprintf(&text, "service s%d\nlisten %d\nserver 0 address 10.0.1.1 port %[2]d\nserver 1 address 10.0.1.2 port %[2]d\n", i, 2000+i)
		}
		p := running(t, text.String())
		return testing.AllocsPerRun(1, func() { Checker{}.Examine(p, nil) })
	}
	if few, many := cost(25), cost(250); many > 15*few {
		t.Errorf("got %.0f allocations for 25 services and %.0f for 250, want about ten times as many", few, many)
	}
}

func TestUDPBackupAsksForACheck(t *testing.T) {
	const servers = "listen 5300\nserver 0 address 10.0.1.1 port 53\nserver 1 address 10.0.1.2 port 53 backup"
	for rest, want := range map[string]bool{"\nprotocol udp": true, "": false, " sticky\nprotocol udp": false, "\nprotocol udp\nhealth dns a.test": false} {
		report := Checker{}.Examine(running(t, servers+rest+"\n"), nil)
		if got := strings.Contains(fmt.Sprint(report), "backup without a health check"); got != want || !report.OK() {
			t.Errorf("%q: got %v, want a warning: %t", rest, report, want)
		}
	}
}

// noticeWith reports whether the file gets a warning with that text, which must stay out of the reply to apply.
func noticeWith(t *testing.T, file, text string) bool {
	t.Helper()
	for _, f := range examined(t, file+"\n") {
		if !strings.Contains(f.What, text) {
			continue
		}
		if f.Strict != f.OfServers || f.Line == 0 {
			t.Errorf("%q: got %+v, want a finding with its line, strict if it is about the servers", file, f)
		}
		return true
	}
	return false
}

func TestServersOfARangeAskForACheck(t *testing.T) {
	const (
		ports = "listen 30000-30100\n"
		two   = "server a 10.0.1.1\nserver b 10.0.1.2\n"
	)
	for file, want := range map[string]bool{
		ports + two:                                          true,
		ports + two + "protocol udp":                         true,
		ports + two + "blacklist 0":                          true,
		ports + "discover a.test port same":                  true,
		ports + two + "health tcp":                           false,
		ports + two + "health none":                          false,
		ports + "server a 10.0.1.1":                          false,
		"listen 30080\n" + two:                               false,
		ports + "server a 10.0.1.1:80\nserver b 10.0.1.2:80": false,
	} {
		if got := noticeWith(t, file, "keep going to a dead one"); got != want {
			t.Errorf("%q: got a warning: %t, want %t", file, got, want)
		}
	}
}

func TestHaproxysWordsInATCPCheckAreReported(t *testing.T) {
	for check, want := range map[string]bool{
		"tcp port 6379": true,
		"tcp send PING": true,
		"tcp PING port": false,
		"tcp":           false,
		"udp port 6379": false,
	} {
		if got := noticeWith(t, "listen 6379\nserver a 10.0.1.1\nhealth "+check, "SEND and EXPECT"); got != want {
			t.Errorf("health %s: got a warning: %t, want %t", check, got, want)
		}
	}
}

func TestSlotsHaveOneOwner(t *testing.T) {
	for text, want := range map[string]string{
		"discover b.test slots 3-5":        "slot 3 also belongs to discover a.test",
		"server 2 address 10.0.0.1 port 1": "server 2 is within slots 0-3",
	} {
		c := checkRun{Plan: running(t, "discover a.test slots 0-3\n"+text+"\n")}
		c.discoveries(c.View.Service(""))
		if !slices.ContainsFunc(c.findings, func(f config.Finding) bool {
			return f.Severity == config.SeverityError && strings.Contains(f.What, want)
		}) {
			t.Errorf("%s: got %v, want %q", text, c.findings, want)
		}
	}
}

func TestAVariableIsNoHostName(t *testing.T) {
	for line, isRefused := range map[string]bool{
		"server a ${WEB}:80":         true,
		"server a $WEB:80":           true,
		"emergency {{web}}:80":       true,
		"listen ${ADDRESS}:80":       true,
		"server a web_1.lan.:80":     false,
		"server a [fe80::1%eth0]:80": false,
		"server a /run/app@1.sock":   false,
	} {
		report := checked(t, "listen 80\nserver b 10.0.0.1:80\n"+line+"\n", "--check", "--offline")
		if got := strings.Contains(fmt.Sprint(report.Strict()), "expands no variables"); got != isRefused {
			t.Errorf("%s: got %v, want it refused: %v", line, report, isRefused)
		}
	}
}
