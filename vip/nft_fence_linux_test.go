package vip

import (
	"errors"
	"net/netip"
	"os"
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
			err := f.build(time.Minute, true)
			// On a busy machine the replies may not be read within netlinkTimeout.
			for end := time.Now().Add(time.Minute); errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(end); {
				err = f.build(time.Minute, true)
			}
			if err != nil {
				t.Errorf("%d addresses from %v: %v", len(addrs), first, err)
			}
		})
	}
}
