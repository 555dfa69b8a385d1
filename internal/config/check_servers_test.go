package config

import (
	"fmt"
	"strings"
	"testing"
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
		p := plan(t, read(t, text.String()))
		return testing.AllocsPerRun(1, func() { Checker{}.Examine(p, nil) })
	}
	if few, many := cost(25), cost(250); many > 15*few {
		t.Errorf("got %.0f allocations for 25 services and %.0f for 250, want about ten times as many", few, many)
	}
}

func TestUDPBackupAsksForACheck(t *testing.T) {
	const servers = "listen 5300\nserver 0 address 10.0.1.1 port 53\nserver 1 address 10.0.1.2 port 53 backup"
	for rest, want := range map[string]bool{"\nprotocol udp": true, "": false, " sticky\nprotocol udp": false, "\nprotocol udp\nhealth dns a.test": false} {
		report := Checker{}.Examine(plan(t, read(t, servers+rest+"\n")), nil)
		if got := strings.Contains(fmt.Sprint(report), "backup without a health check"); got != want || !report.OK() {
			t.Errorf("%q: got %v, want a warning: %t", rest, report, want)
		}
	}
}
