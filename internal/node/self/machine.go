package self

import (
	"net/netip"
	"sync"
	"time"

	"pen/internal/config"
)

// addressesAge is how long a list of this machine's addresses is used. Each lookup of a server asks for it.
const addressesAge = time.Second

// Machine returns this machine. It reads the host names at once, so call it before entering a chroot.
func Machine() *config.Machine {
	var mu sync.Mutex
	var known []netip.Addr
	var readAt time.Time
	return &config.Machine{HostNames: HostNames(), Addresses: func() []netip.Addr {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(readAt) < addressesAge {
			return known
		}
		readAt = time.Now()
		if all, err := Addresses(); err == nil {
			known = all
		}
		return known
	}}
}
