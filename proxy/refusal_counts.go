package proxy

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"pen/proxy/internal/http1"
	"pen/state"
)

// Refused clients are counted by reason, and the last client of each reason is remembered, so that
// an operator can see who it was. That costs four atomic stores, with no lock and no allocation.

// Refusal is a reason for which clients of a service were turned away.
type Refusal struct {
	Reason string     // as in ServiceStats.Refused
	Count  uint64     // clients, since this process started
	Client netip.Addr // the last one; invalid: not known, or on a Unix socket
	At     time.Time  // when that was; zero: not known
}

// Refusals returns the reasons for which clients of a service were refused, sorted by name. Reasons
// with a count of 0 are omitted.
func (p *Proxy) Refusals(service string) []Refusal {
	f := p.frontend(service)
	if f == nil {
		return nil
	}
	counts, last := p.Stats(service).Refused, f.lastRefusals()
	var all []Refusal
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		if counts[reason] == 0 {
			continue
		}
		r := Refusal{Reason: reason, Count: counts[reason]}
		if seen := last[reason]; seen != nil {
			r.Client, r.At = seen.read()
		}
		all = append(all, r)
	}
	return all
}

// ListHits returns about how many clients each entry of an access list has matched on this node as
// a client_acl, and how many matched no entry. entries is nil if the list is empty.
func (p *Proxy) ListHits(list state.List) (entries []uint64, others uint64) {
	p.mu.Lock()
	lists := p.acls
	p.mu.Unlock()
	if lists == nil {
		return nil, 0
	}
	return lists.Hits(list)
}

// lastRefusals returns the record of the last refused client for each reason.
func (f *frontend) lastRefusals() map[string]*lastRefused {
	all := map[string]*lastRefused{}
	for r := range refusals {
		all[r.String()] = &f.lastRefused[r]
	}
	for i := range f.lastLimited {
		all[(ClientConnMax + Cause(i)).String()] = &f.lastLimited[i]
	}
	for i := range f.lastRejected {
		all[(firstRejection + Cause(i)).String()] = &f.lastRejected[i]
	}
	for r := http1.FaultNone + 1; r < http1.Faults; r++ {
		all[r.String()] = &f.lastFaulty[r]
	}
	return all
}

// countFault notes that a client's request was refused.
func (f *frontend) countFault(why http1.Fault, client netip.Addr) {
	f.faults[why].Add(1)
	f.lastFaulty[why].note(client)
}

// lastRefused records the last refused client, as a seqlock. A writer that finds another write in
// progress skips its own, since both happened at the same moment.
type lastRefused struct {
	turn      atomic.Uint32 // sequence number; odd during a write
	at        atomic.Int64  // in nanoseconds
	high, low atomic.Uint64 // the address
}

func (r *lastRefused) note(client netip.Addr) {
	turn := r.turn.Load()
	if turn&1 == 1 || !r.turn.CompareAndSwap(turn, turn+1) {
		return
	}
	b := client.As16()
	r.at.Store(time.Now().UnixNano())
	r.high.Store(binary.BigEndian.Uint64(b[:8]))
	r.low.Store(binary.BigEndian.Uint64(b[8:]))
	r.turn.Store(turn + 2)
}

// read returns zero values if no client was refused, or if writers keep interfering.
func (r *lastRefused) read() (client netip.Addr, at time.Time) {
	const tries = 100
	for range tries {
		turn := r.turn.Load()
		ns, high, low := r.at.Load(), r.high.Load(), r.low.Load()
		if turn&1 == 1 || r.turn.Load() != turn {
			continue
		}
		if ns == 0 {
			break
		}
		if high|low != 0 {
			var b [16]byte
			binary.BigEndian.PutUint64(b[:8], high)
			binary.BigEndian.PutUint64(b[8:], low)
			client = canonicalAddr(netip.AddrFrom16(b))
		}
		return client, time.Unix(0, ns)
	}
	return client, at
}
