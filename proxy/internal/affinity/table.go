// Package affinity records which client has which server, locally at first and then in the
// replicated state, and counts each client's traffic. Whether a client gets that server again is
// decided in the proxy's selection.go.
package affinity

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/state"
)

// The size of the overlay, and the resolution of its last-use times.
const (
	overlayMax    = 256 << 10 // clients
	useResolution = 1000      // milliseconds: uses closer together are one
)

// Table maps clients to servers. It consists of the replicated table and an overlay with this
// node's recent decisions. The data plane reads and writes it without waiting for the cluster; Run
// flushes the overlay into the table. An entry leaves the overlay once the table has it.
//
// The overlay is bounded. When it is full, a client is served but not recorded, and is counted as
// overflow.
//
// The data plane's methods take unmapped addresses and the current time, and are safe for
// concurrent use by all loops.
type Table struct {
	Clock *state.Clock // nil: the wall clock

	service  string
	id       uint32
	log      *slog.Logger
	propose  func(context.Context, state.Command) (state.Result, error)
	limit    int // overlayMax, less in tests
	table    atomic.Pointer[state.Table]
	tracking atomic.Int64 // seconds after which a client is forgotten; <= 0: never
	counters clientCounterTable
	wake     wait.Signal

	flushing       wait.Mutex // held while a batch is under way; guards what follows
	failing        bool       // the last proposal failed, and the log says so
	loggedOverflow uint64     // overflow count at the last log message
	overflowLogged time.Time  // time of that message

	overflow atomic.Uint64 // visits that were not recorded
	failures atomic.Uint64 // proposals that failed, each of which is tried again
	refused  atomic.Uint64 // clients of batches that the state refused

	mu        sync.Mutex                  // guards the rest; held briefly
	index     map[netip.Addr]int32        // numbers of entries
	entries   []*[entryChunk]overlayEntry // in chunks, so that growing copies no entry
	allocated int32                       // entries that were ever in use
	spare     []int32                     // free list
	head      int32                       // LRU list of the entries in use: the oldest
	tail      int32                       // the latest
	uses      uint64
}

const entryChunk = 512

// overlayEntry is a client in the overlay.
type overlayEntry struct {
	client      netip.Addr
	used        state.Time     // last use
	serial      uint64         // sequence number of the last use; orders equal times
	firstSerial uint64         // serial of a fresh client's first use
	changedAt   state.Time     // when it was first changed after the table had it
	server      int            // the client's server, as far as this node knows
	counters    clientCounters // counts not yet moved to a slot
	next        int32          // towards the tail; -1: none
	prev        int32
	inUse       bool
	serverKnown bool // the table knows the server already
	fresh       bool // the table does not have the client
	inBatch     bool // in the batch that is being proposed
	changed     bool // modified since that batch was built
}

// New returns the table of a service. It starts nothing, see Run.
func New(log *slog.Logger, propose func(context.Context, state.Command) (state.Result, error), sv *state.Service) *Table {
	at := &Table{
		service: sv.Name, id: sv.ID, log: log, propose: propose, limit: overlayMax,
		wake: wait.NewSignal(), flushing: wait.NewMutex(), index: map[netip.Addr]int32{}, head: -1, tail: -1,
	}
	at.Configure(sv)
	return at
}

// Configure takes over the table and the tracking time of sv.
func (at *Table) Configure(sv *state.Service) {
	at.table.Store(sv.Clients())
	at.tracking.Store(int64(sv.Tracking))
}

// expired reports whether a client last seen at used is forgotten by now.
func expired(used, now state.Time, tracking int) bool {
	return tracking > 0 && now-used > state.Time(tracking)*1000
}

// recent reports whether used is so close to now that recording another use is pointless. A time in
// the future is not recent: the clock was set back, and the visit must be recorded as usual. The
// tolerance on that side covers small differences between the loops' clocks.
func recent(used, now state.Time) bool { return used-useResolution < now && now < used+useResolution }

// Record notes a visit of the client and counts the connection. It returns the client's remembered
// server, or state.None, and its slot in the table, or -1.
func (at *Table) Record(client netip.Addr, now state.Time) (server, slot int) {
	one := clientCounters{connects: 1}
	at.mu.Lock()
	if i, ok := at.index[client]; ok {
		defer at.mu.Unlock()
		return at.reuse(i, now, one), -1
	}
	at.mu.Unlock()

	e, ok := at.lookup(client, now)
	server, slot = state.None, -1
	if ok {
		server, slot = e.Server, e.Slot
		at.counters.add(slot, fingerprint(client), one, false)
		one = clientCounters{}
		if recent(e.Used, now) {
			return server, slot
		}
	}
	at.mu.Lock()
	defer at.mu.Unlock()
	if i, there := at.index[client]; there { // another loop was quicker
		return at.reuse(i, now, one), slot
	}
	at.add(overlayEntry{client: client, used: now, server: server, counters: one, serverKnown: ok, fresh: !ok}, now)
	return server, slot
}

// SetServer records that the client has the server from now on, for that reason.
func (at *Table) SetServer(client netip.Addr, server int, why Reason, now state.Time) {
	got := choiceAt(why, now)
	at.mu.Lock()
	if i, ok := at.index[client]; ok {
		at.updateServer(i, server, now)
		at.entry(i).counters.got = got
		at.mu.Unlock()
		return
	}
	at.mu.Unlock()

	e, ok := at.lookup(client, now)
	if ok && e.Server == server && recent(e.Used, now) {
		return
	}
	at.mu.Lock()
	defer at.mu.Unlock()
	if i, there := at.index[client]; there {
		at.updateServer(i, server, now)
		at.entry(i).counters.got = got
		return
	}
	at.add(overlayEntry{client: client, used: now, server: server, counters: clientCounters{got: got}, fresh: !ok}, now)
}

// ServerOf returns the client's remembered server, or state.None.
func (at *Table) ServerOf(client netip.Addr, now state.Time) int {
	at.mu.Lock()
	if i, ok := at.index[client]; ok {
		defer at.mu.Unlock()
		if n := at.entry(i); !expired(n.used, now, int(at.tracking.Load())) {
			return n.server
		}
		return state.None
	}
	at.mu.Unlock()
	if e, ok := at.lookup(client, now); ok {
		return e.Server
	}
	return state.None
}

// CountTraffic adds to the client's counters. slot is a hint at where they are, or -1. A client
// that is in neither the table nor the overlay is not counted.
func (at *Table) CountTraffic(client netip.Addr, slot int, sent, received uint64) {
	d := clientCounters{sent: sent, received: received}
	owner := fingerprint(client)
	if at.counters.addIf(slot, owner, d) {
		return
	}
	at.mu.Lock()
	if i, ok := at.index[client]; ok && at.entry(i).fresh {
		at.entry(i).counters.add(d)
		at.mu.Unlock()
		return
	}
	at.mu.Unlock()
	if e, ok := at.table.Load().Lookup(client); ok {
		at.counters.add(e.Slot, owner, d, false)
	}
}

// Slot returns the client's slot in the table, or -1.
func (at *Table) Slot(client netip.Addr) int {
	if e, ok := at.table.Load().Lookup(client); ok {
		return e.Slot
	}
	return -1
}

// Pending returns how many clients have changes that are not in the table yet, and the age of the
// oldest change.
func (at *Table) Pending(now state.Time) (size int, age time.Duration) {
	oldest := now
	at.each(func(n *overlayEntry) {
		size++
		oldest = min(oldest, n.changedAt)
	})
	return size, time.Duration(now-oldest) * time.Millisecond
}

// snapshot returns the overlay, and its clients by last use.
func (at *Table) snapshot() (map[netip.Addr]overlayEntry, []netip.Addr) {
	all := map[netip.Addr]overlayEntry{}
	at.each(func(n *overlayEntry) { all[n.client] = *n })
	order := slices.Collect(maps.Keys(all))
	slices.SortFunc(order, func(a, b netip.Addr) int {
		return cmp.Or(cmp.Compare(all[a].used, all[b].used), cmp.Compare(all[a].serial, all[b].serial))
	})
	return all, order
}

// each calls f for every client in the overlay. It releases mu between chunks, so a client that
// moves meanwhile may be missed or seen twice.
func (at *Table) each(f func(*overlayEntry)) {
	for i, more := int32(0), true; more; {
		at.mu.Lock()
		for end := min(i+entryChunk, at.allocated); i < end; i++ {
			if n := at.entry(i); n.inUse {
				f(n)
			}
		}
		more = i < at.allocated
		at.mu.Unlock()
	}
}

// lookup queries the replicated table. Expiry is checked against now, because the table's own time
// does not advance while no client comes.
func (at *Table) lookup(client netip.Addr, now state.Time) (state.Entry, bool) {
	e, ok := at.table.Load().Lookup(client)
	return e, ok && !expired(e.Used, now, int(at.tracking.Load()))
}

// entry returns an entry by its number. The caller holds mu, as for all below.
func (at *Table) entry(i int32) *overlayEntry { return &at.entries[i/entryChunk][i%entryChunk] }

// reuse notes another use of entry i.
func (at *Table) reuse(i int32, now state.Time, d clientCounters) (server int) {
	n := at.entry(i)
	if expired(n.used, now, int(at.tracking.Load())) {
		n.server, n.serverKnown, n.fresh, n.counters = state.None, false, true, clientCounters{connects: 1}
		at.touch(i, now)
		n.firstSerial = n.serial
		return n.server
	}
	n.counters.add(d)
	if !n.inBatch || !recent(n.used, now) {
		at.touch(i, now)
	}
	return n.server
}

// updateServer gives entry i a server.
func (at *Table) updateServer(i int32, server int, now state.Time) {
	n := at.entry(i)
	if n.server == server && n.inBatch && recent(n.used, now) {
		return
	}
	n.serverKnown = n.serverKnown && n.server == server
	n.server = server
	at.touch(i, now)
}

// touch makes entry i the most recently used.
func (at *Table) touch(i int32, now state.Time) {
	n := at.entry(i)
	at.uses++
	if now > n.used || !recent(n.used, now) {
		n.used = now
	}
	n.serial = at.uses
	n.changed = true
	if at.tail != i {
		at.unlink(i)
		at.link(i)
	}
	at.wake.Send()
}

// add makes an entry, unless the overlay is full.
func (at *Table) add(n overlayEntry, now state.Time) {
	if len(at.index) >= at.limit {
		at.overflow.Add(1)
		return
	}
	at.uses++
	n.changedAt, n.serial, n.firstSerial, n.changed, n.inUse = now, at.uses, at.uses, true, true
	i := at.allocated
	if k := len(at.spare); k > 0 {
		i, at.spare = at.spare[k-1], at.spare[:k-1]
	} else {
		if i%entryChunk == 0 {
			at.entries = append(at.entries, new([entryChunk]overlayEntry))
		}
		at.allocated++
	}
	*at.entry(i) = n
	at.index[n.client] = i
	at.link(i)
	at.wake.Send()
}

// remove frees entry i. When the overlay empties after a burst, it releases all its memory.
func (at *Table) remove(i int32) {
	at.unlink(i)
	delete(at.index, at.entry(i).client)
	*at.entry(i) = overlayEntry{}
	at.spare = append(at.spare, i)
	if len(at.index) == 0 && at.allocated > 4*batchMax {
		at.entries, at.allocated, at.spare, at.index = nil, 0, nil, map[netip.Addr]int32{}
	}
}

// link makes entry i the tail of the list.
func (at *Table) link(i int32) {
	n := at.entry(i)
	n.prev, n.next = at.tail, -1
	if at.tail >= 0 {
		at.entry(at.tail).next = i
	} else {
		at.head = i
	}
	at.tail = i
}

func (at *Table) unlink(i int32) {
	n := at.entry(i)
	if n.prev >= 0 {
		at.entry(n.prev).next = n.next
	} else {
		at.head = n.next
	}
	if n.next >= 0 {
		at.entry(n.next).prev = n.prev
	} else {
		at.tail = n.prev
	}
}

// FailureCounts returns how many visits of clients will not be remembered, and how many proposals
// had to be made again.
func (at *Table) FailureCounts() (unrecorded, retried uint64) {
	return at.overflow.Load() + at.refused.Load(), at.failures.Load()
}
