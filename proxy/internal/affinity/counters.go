package affinity

import (
	"iter"
	"net/netip"
	"slices"
	"sync"

	"pen/proxy/internal/balance"
	"pen/state"
)

// clientCounters is what this node counts about a client.
type clientCounters struct {
	connects uint64
	sent     uint64 // bytes written to the client
	received uint64 // bytes read from it
	got      Choice // the server that it has
}

func (c *clientCounters) add(d clientCounters) {
	c.connects += d.connects
	c.sent += d.sent
	c.received += d.received
	if d.got.At != 0 {
		c.got = d.got
	}
}

// clientCounterTable are the counters of the clients that have a slot in the client table,
// by slot. They are this node's alone and not replicated. A slot changes hands
// without notice here, so each set of counters carries a mark of its client; one that
// belongs to somebody else counts as empty. It grows with the slots in use, and
// a client costs 40 bytes.
type clientCounterTable struct {
	mu     sync.Mutex // guards chunks and what is in them
	chunks []*[counterChunk]slotCounters
}

const counterChunk = 1024

type slotCounters struct {
	owner uint64 // fingerprint of the client; 0: nobody
	clientCounters
}

// fingerprint stands for a client in 64 bits.
func fingerprint(client netip.Addr) uint64 { return balance.HashAddr(client) | 1 }

// add adds d to the counters of the client that has the slot. If fresh, the client
// is new in it and starts from nothing.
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

// All returns the known clients, those of the table in slot order, then
// those that have no slot yet (Slot is -1) in the order in which they came last.
// Of all clients it copies those that are in the overlay.
func (at *Table) All(now state.Time) iter.Seq[Client] {
	return func(yield func(Client) bool) {
		recent, order := at.snapshot()
		tracking := int(at.tracking.Load())
		for e := range at.table.Load().All() {
			c := Client{Slot: e.Slot, Client: e.Client, Server: e.Server, Used: e.Used}
			r, changed := recent[e.Client]
			if changed {
				c.Server, c.Used = r.server, r.used
				delete(recent, e.Client)
			}
			if expired(c.Used, now, tracking) {
				continue
			}
			var t clientCounters
			if !changed || !r.fresh {
				t = at.counters.get(e.Slot, fingerprint(e.Client))
			}
			t.add(r.counters)
			if !yield(c.with(t)) {
				return
			}
		}
		for _, client := range order {
			r, ok := recent[client]
			if !ok || expired(r.used, now, tracking) {
				continue
			}
			c := Client{Slot: -1, Client: client, Server: r.server, Used: r.used}
			if !yield(c.with(r.counters)) {
				return
			}
		}
	}
}

func (c Client) with(t clientCounters) Client {
	c.Connects, c.Sent, c.Received, c.Choice = t.connects, t.sent, t.received, t.got
	return c
}

// Client has the figures of one known client on this node.
type Client struct {
	Slot     int // in the client table; -1: it has none yet
	Client   netip.Addr
	Server   int // remembered: an index, or state.None and its like
	Used     state.Time
	Connects uint64
	Sent     uint64 // bytes written to the client
	Received uint64 // bytes read from it

	Choice Choice // of that server
}

// Find returns the figures of one client. False: nobody remembers it.
func (at *Table) Find(client netip.Addr, now state.Time) (c Client, known bool) {
	c = Client{Slot: -1, Client: client, Server: state.None}
	at.mu.Lock()
	i, recent := at.index[client]
	var n overlayEntry
	if recent {
		n = *at.entry(i)
	}
	at.mu.Unlock()
	var t clientCounters
	e, there := at.lookup(client, now)
	if there {
		c.Slot, c.Server, c.Used = e.Slot, e.Server, e.Used
		if !recent || !n.fresh {
			t = at.counters.get(e.Slot, fingerprint(client))
		}
	}
	if recent = recent && !expired(n.used, now, int(at.tracking.Load())); recent {
		c.Server, c.Used = n.server, n.used
		t.add(n.counters)
	}
	return c.with(t), there || recent
}
