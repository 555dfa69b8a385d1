package preflight

import (
	"errors"
	"net/netip"
	"testing"

	"pen/internal/config"
)

func TestADoubtIsAboutTheAddressThatItNames(t *testing.T) {
	l := &config.Local{}
	for _, text := range []string{"10.0.0.10/24", "10.0.9.10/24", "fd00::10/64"} {
		l.VIPs = append(l.VIPs, config.VIP{Prefix: netip.MustParsePrefix(text)})
	}
	for text, want := range map[string]int{
		"vip 10.0.9.10: eth0 has 10.0.9.10/24 permanently":  1,
		"vip fd00::10/64: IPv6 is switched off on eth0":     2,
		"vip 10.0.0.10/24, 10.0.9.10/24: needs a privilege": 0,
		"read interfaces: no":                               0,
	} {
		if got := vipOfError(l, errors.New(text)); got != want {
			t.Errorf("%s: about the address %d, want %d", text, got, want)
		}
	}
}

func TestSelfMustBeAnAddressOfThisMachine(t *testing.T) {
	l := &config.Local{}
	if err := checkSelfAddr(l); err != nil {
		t.Errorf("nothing was said: %v", err)
	}
	l.Self = netip.MustParseAddrPort("192.0.2.77:7950")
	if err := checkSelfAddr(l); err == nil {
		t.Error("192.0.2.77 is taken for an address of this machine")
	}
	l.Self = netip.MustParseAddrPort("127.0.0.1:7950")
	if err := checkSelfAddr(l); err != nil {
		t.Error(err)
	}
}
