package certs

import (
	"sync/atomic"

	"pen/state"
)

// Tickets holds the session ticket keys for all services. While there are none, as in the zero
// value, each certificate uses its own keys, which no other node knows.
type Tickets struct{ now atomic.Pointer[ticketKeys] }

type ticketKeys struct {
	version uint64     // differs from that of other keys; never 0
	keys    [][32]byte // the first encrypts
}

// Set takes over the keys of the state, and reports whether there is a new one.
func (r *Tickets) Set(all []state.TicketKey) bool {
	if len(all) == 0 {
		return false
	}
	version := uint64(all[0].Since)
	if now := r.now.Load(); now != nil && now.version == version {
		return false
	}
	k := &ticketKeys{version: version}
	for _, t := range all {
		k.keys = append(k.keys, t.Key)
	}
	r.now.Store(k)
	return true
}
