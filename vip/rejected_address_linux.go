package vip

import (
	"net/netip"
	"slices"
	"time"
)

// A rejectedAddress is the kernel's no to an address. It counts on a standby, too, until the
// kernel has agreed: who has the address elsewhere would otherwise give it to a node
// that can not hold it, again and again.
type rejectedAddress struct {
	reason  string
	retryAt time.Time // when to ask again
}

const (
	// rejectedRetry is when a standby asks the kernel again.
	rejectedRetry = time.Minute
	// rejectedTTL is when it takes the no for over without asking: where there is no
	// kernel lease an address can not be tried in silence.
	rejectedTTL = time.Hour
)

// recordAddResult remembers what the kernel has said of an address.
func (v *VIP) recordAddResult(addr netip.Addr, err error) error {
	if err != nil {
		v.rejected[addr] = rejectedAddress{err.Error(), time.Now().Add(rejectedRetry)}
		return err
	}
	delete(v.rejected, addr)
	return nil
}

// retryRejected tries the addresses on a standby that the kernel has refused here: for a
// moment, and shut.
func (v *VIP) retryRejected(links []link) {
	now := time.Now()
	for addr, r := range v.rejected {
		if now.Before(r.retryAt) {
			continue
		}
		v.mu.Lock()
		f := v.loopState
		v.mu.Unlock()
		if !f.fenced {
			if now.Sub(r.retryAt) > rejectedTTL {
				delete(v.rejected, addr)
			}
			continue
		}
		i := slices.IndexFunc(v.set.Load().targets, func(t target) bool { return t.Addr == addr })
		on := slices.IndexFunc(links, func(l link) bool { return l.Name == v.set.Load().targets[i].Link })
		if f.maybePassing || f.maybeAnswering || on < 0 {
			continue
		}
		if v.recordAddResult(addr, replaceAddress(linkAddr{addr, links[on]}, time.Second)) == nil {
			// If that fails the next look finds it, or its lifetime ends.
			_ = deleteAddress(kernelAddr{Link: links[on].Index, Prefix: netip.PrefixFrom(addr, addr.BitLen())})
		}
	}
}
