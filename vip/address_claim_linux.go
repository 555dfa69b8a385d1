package vip

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// addressClaims are the exclusive rights of this process to addresses on this machine. Like a
// tableClaim, each is an abstract Unix socket. Two processes with one address would remove it from
// under each other, and the fence of one would drop the packets of the other.
type addressClaims map[netip.Addr]*net.UnixConn

func claimAddr(a netip.Addr) *net.UnixAddr {
	return &net.UnixAddr{Net: "unixgram", Name: "@pen/vip/" + a.String()}
}

// add claims all of addrs for this process. If another process has one of them, add gives up the
// claims that it has just made, and returns an error.
func (c addressClaims) add(addrs []netip.Addr) error {
	had := slices.Collect(maps.Keys(c))
	for _, a := range addrs {
		if c[a] != nil {
			continue
		}
		lock, err := net.ListenUnixgram("unixgram", claimAddr(a))
		if errors.Is(err, unix.EADDRINUSE) {
			c.keepOnly(had)
			return fmt.Errorf("vip %v: another running pen on this machine has this address; remove it from one of the two files", a)
		}
		if err == nil { // a process that may not open Unix sockets uses the address without locking it
			c[a] = lock
		}
	}
	return nil
}

// keepOnly gives up the claims to all addresses except addrs.
func (c addressClaims) keepOnly(addrs []netip.Addr) {
	for a, lock := range c {
		if !slices.Contains(addrs, a) {
			_ = lock.Close() // a close error is harmless, since nothing was written
			delete(c, a)
		}
	}
}

// releaseUnusedClaims gives up the claims to addresses that are in neither the current nor the
// pending address set.
func (v *VIP) releaseUnusedClaims() {
	v.claimsMu.Lock()
	defer v.claimsMu.Unlock()
	v.claims.keepOnly(v.possibleAddresses())
}

func (v *VIP) releaseClaims() {
	v.claimsMu.Lock()
	defer v.claimsMu.Unlock()
	v.claims.keepOnly(nil)
}

// withoutRunning returns the addresses that no running pen process on this machine has claimed.
func withoutRunning(addresses []Address) []Address {
	return slices.DeleteFunc(slices.Clone(addresses), func(a Address) bool { return isBound(claimAddr(a.Prefix.Addr())) })
}
