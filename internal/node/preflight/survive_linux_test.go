package preflight

import (
	"net/netip"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestSurviveNeedsItsAddressesOnAnInterface(t *testing.T) {
	virtual := netip.MustParsePrefix("203.0.113.77/32")
	for name, c := range map[string]struct {
		change func(*state.Service, *config.VIP)
		warns  bool
	}{
		"in no subnet": {func(*state.Service, *config.VIP) {}, true},
		"with dev":     {func(_ *state.Service, v *config.VIP) { v.Link = "eth0" }, false},
		"unused":       {func(s *state.Service, _ *config.VIP) { s.Source = netip.Addr{} }, false},
		"UDP":          {func(s *state.Service, _ *config.VIP) { s.Protocol = state.UDP }, false},
	} {
		var l config.Local
		l.Announce.Table, l.VIPs = 100, []config.VIP{{Prefix: virtual}}
		s := &state.Service{Settings: state.Defaults()}
		s.Source = virtual.Addr()
		c.change(s, &l.VIPs[0])
		if err := CheckSurviveInterfaces(s, &l); (err != nil) != c.warns {
			t.Errorf("%s: got %v, want a warning: %v", name, err, c.warns)
		}
	}
}
