package vip

import (
	"net"
	"net/netip"
	"testing"
	"time"
)

// TestPresence: each letter is a second: H the holder has answered, o another was
// heard, b both, . nobody.
func TestPresence(t *testing.T) {
	holder, other := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	for _, c := range []struct {
		name, seconds string
		want          bool
	}{
		{"all is well", "bbbbbb", false},
		{"it is gone and others are there", "bbooo", true},
		{"not for long enough", "bboo", false},
		{"it is back", "bbooooob", false},
		{"nobody else is there", "bb........", false},
		{"the others fall silent, too", "bboooo...", false},
		{"it was never seen", "oooooooo", false},
		{"its machine is heard, and does not answer", "HHhhhhhh", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var h holderPresence
			now := time.Unix(1000, 0)
			for _, s := range c.seconds {
				h.unanswered++
				if s == 'H' || s == 'b' {
					h.observe(true, holder, now)
				}
				if s == 'h' {
					h.observe(false, holder, now)
				}
				if s == 'o' || s == 'b' {
					h.observe(false, other, now)
				}
				now = now.Add(beaconEvery)
			}
			h.unanswered++
			if got := h.isMissing(now); got != c.want {
				t.Errorf("missing %v, want %v", got, c.want)
			}
		})
	}
}

func TestApart(t *testing.T) {
	have := []kernelAddr{
		{Link: 2, Prefix: netip.MustParsePrefix("10.0.0.1/24")},
		{Link: 3, Prefix: netip.MustParsePrefix("10.1.0.1/24")},
	}
	for _, c := range []struct {
		node string
		want int
	}{{"10.0.0.1", 0}, {"10.1.0.1", 1}} {
		got := separateLinks(netip.MustParseAddr(c.node), []target{{Addr: netip.MustParseAddr("10.0.0.10"), Link: "eth0"}}, links, have)
		if len(got) != c.want {
			t.Errorf("node at %s: %v is apart, want %d", c.node, got, c.want)
		}
	}
}
