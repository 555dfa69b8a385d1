package vip

import (
	"net/netip"
	"testing"
	"time"
)

func TestFenceOfTheMostAddresses(t *testing.T) {
	l := newLab(t)
	for _, first := range []netip.Addr{vip4, vip6} {
		var addrs []netip.Addr
		for a := first; len(addrs) < maxAddresses; a = a.Next() {
			addrs = append(addrs, a)
		}
		l.in(func() {
			f := newFence("pen_most", addrs, time.Minute)
			defer f.remove()
			if err := f.build(time.Minute, true); err != nil {
				t.Errorf("%d addresses from %v: %v", len(addrs), first, err)
			} else if err := f.open(time.Minute, true); err != nil {
				t.Errorf("renewal of %d addresses from %v: %v", len(addrs), first, err)
			}
		})
	}
}
