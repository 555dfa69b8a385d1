package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAHashChoosesOnlyAmongServersOfOneKind(t *testing.T) {
	const (
		regular = "server a 10.0.0.1:80\n"
		backup  = "server b 10.0.0.2:80 backup on\n"
	)
	for servers, want := range map[string]bool{
		regular + backup: false,
		regular + backup + "server c 10.0.0.3:80\n":           true,
		regular + backup + "server c 10.0.0.3:80 backup on\n": true,
	} {
		report := checked(t, "listen 80\nbalance hash\n"+servers+"service b\nlisten 81\nbalance hash\n"+servers)
		if got := strings.Contains(fmt.Sprint(report), "may get one machine here"); got != want || !report.OK() {
			t.Errorf("%q: got %v, want the warning: %t", servers, report, want)
		}
	}
}
