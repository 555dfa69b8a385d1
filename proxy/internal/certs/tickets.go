package certs

import (
	"sync/atomic"

	"pen/state"
)

// Tickets are the keys of session tickets for all services. While there are none
// each certificate has its own, which no other node knows. The zero value has none.
type Tickets struct{ now atomic.Pointer[ticketKeys] }

type ticketKeys struct {
	version uint64     // differs from that of other keys; never 0
	keys    [][32]byte // the first seals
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
