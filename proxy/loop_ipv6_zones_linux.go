package proxy

import (
	"net"
	"strconv"
	"sync"
	"time"
)

// zones are the numbers of the interfaces that link-local addresses of servers name. An
// interface may come, or come again with another number, while somebody connects to it
// all the time; to ask the kernel takes longer than the connect.
type zones struct {
	mu     sync.Mutex
	ids    map[string]uint32
	readAt time.Time // when they were asked for
}

// zonesTTL is how long an answer of the kernel counts.
const zonesTTL = time.Second

// index returns the number of a zone; 0: there is none.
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
