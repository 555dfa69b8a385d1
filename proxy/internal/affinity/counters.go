package affinity

import (
	"net/netip"
	"slices"
	"sync"

	"pen/proxy/internal/balance"
)

// clientCounters is what this node counts about a client.
type clientCounters struct {
	connects uint64
	sent     uint64 // bytes written to the client
	received uint64 // bytes read from it
	got      Choice // when and why it got its server
}

func (c *clientCounters) add(d clientCounters) {
	c.connects += d.connects
	c.sent += d.sent
	c.received += d.received
	if d.got.At != 0 {
		c.got = d.got
	}
}

// clientCounterTable holds the counters of the clients in the replicated table, by slot. The
// counters are local to this node. A slot can pass to another client without notice, so each set
// carries its client's fingerprint and counts as empty for any other client. The table grows with
// the slots in use, by 40 bytes per client.
type clientCounterTable struct {
	mu     sync.Mutex // guards chunks and what is in them
	chunks []*[counterChunk]slotCounters
}

const counterChunk = 1024

type slotCounters struct {
	owner uint64 // fingerprint of the client; 0: nobody
	clientCounters
}

// fingerprint is a non-zero 64-bit hash of a client's address.
func fingerprint(client netip.Addr) uint64 { return balance.HashAddr(client) | 1 }

// add adds d to the counters of the client in slot. If fresh, the client is new in the slot and its
// counters start at zero.
func (cc *clientCounterTable) add(slot int, owner uint64, d clientCounters, fresh bool) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	o := cc.at(slot)
	if o.owner != owner || fresh {
		*o = slotCounters{owner: owner}
	}
	o.add(d)
}

// addIf adds d if the slot's counters are the client's. It reports whether they are.
func (cc *clientCounterTable) addIf(slot int, owner uint64, d clientCounters) bool {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	c := slot / counterChunk
	if slot < 0 || c >= len(cc.chunks) || cc.chunks[c] == nil || cc.chunks[c][slot%counterChunk].owner != owner {
		return false
	}
	cc.chunks[c][slot%counterChunk].add(d)
	return true
}

// get returns the counters of the client that has the slot.
func (cc *clientCounterTable) get(slot int, owner uint64) clientCounters {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	c := slot / counterChunk
	if c >= len(cc.chunks) || cc.chunks[c] == nil || cc.chunks[c][slot%counterChunk].owner != owner {
		return clientCounters{}
	}
	return cc.chunks[c][slot%counterChunk].clientCounters
}

func (cc *clientCounterTable) at(slot int) *slotCounters {
	c := slot / counterChunk
	if c >= len(cc.chunks) {
		cc.chunks = slices.Grow(cc.chunks, c+1-len(cc.chunks))[:c+1]
	}
	if cc.chunks[c] == nil {
		cc.chunks[c] = new([counterChunk]slotCounters)
	}
	return &cc.chunks[c][slot%counterChunk]
}
