package daemon

import (
	"net/netip"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestAServiceWhoseServersAreAllPenItselfFailsItsTry(t *testing.T) {
	machine := &config.Machine{Addresses: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("10.0.0.1")} }}
	for servers, fails := range map[string]bool{
		"server a 10.0.0.1:80":                       true,
		"server a 10.0.0.1:8000":                     false,
		"server a 10.0.0.2:80":                       false,
		"server a 10.0.0.1:80\nserver b 10.0.0.2:80": false,
		"server a 10.0.0.1:80\nserver b /run/b.sock": false,
	} {
		statements, err := config.ParseReader("pen.conf", strings.NewReader("listen 80\n"+servers))
		if err != nil {
			t.Fatal(err)
		}
		plan, err := config.Planner{}.Plan(t.Context(), statements)
		if err != nil {
			t.Fatal(err)
		}
		rules := config.NewAddressRules(&config.Local{Machine: machine}, plan.View)
		if err := checkNotOnlyOwnPorts(rules, plan.View.Service(state.DefaultService)); (err != nil) != fails {
			t.Errorf("%q: got %v, want an error: %t", servers, err, fails)
		}
	}
}
