package proxy

import (
	"net"
	"strconv"
	"sync"
	"time"
)

// zones caches the interface indexes for the zones of link-local server addresses. A lookup takes
// longer than a connect. Entries expire, because an interface may appear or be recreated with
// another index.
type zones struct {
	mu     sync.Mutex
	ids    map[string]uint32
	readAt time.Time // when the cache was last emptied
}

// zonesTTL is how long a cached index is valid.
const zonesTTL = time.Second

// index returns the interface index of a zone; 0: there is no such interface.
func (z *zones) index(zone string, now time.Time) uint32 {
	z.mu.Lock()
	defer z.mu.Unlock()
	if now.Sub(z.readAt) >= zonesTTL {
		z.ids, z.readAt = map[string]uint32{}, now
	}
	id, ok := z.ids[zone]
	if !ok {
		id = zoneID(zone)
		z.ids[zone] = id
	}
	return id
}

// zoneID returns the number of an IPv6 zone.
func zoneID(zone string) uint32 {
	if zone == "" {
		return 0
	}
	if i, err := net.InterfaceByName(zone); err == nil {
		return uint32(i.Index)
	}
	n, _ := strconv.ParseUint(zone, 10, 32)
	return uint32(n)
}
