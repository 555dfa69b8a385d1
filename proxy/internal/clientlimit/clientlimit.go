// Package clientlimit limits, per client of a service, the open connections and the rate of new
// ones, or the rate of requests.
//
// It never refuses a client that stays within the limits. Its memory is fixed, so a flood from many
// addresses may evict a client, which can then exceed them.
package clientlimit

import (
	"hash/maphash"
	"math/bits"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Limits are the limits for each client. A zero Conns or Burst means no limit.
type Limits struct {
	Conns int           // concurrent connections
	Burst int           // new connections, or requests, in a burst
	Span  time.Duration // time in which Burst is refilled, at an even rate
}

// Verdict is what becomes of a new connection.
type Verdict uint8

// The verdicts.
const (
	Admitted Verdict = iota // the connection may proceed; call Release when it ends
	TooMany                 // the client is at its connection limit
	TooFast                 // the client exceeds its rate
)

// Table has the clients of a service. It is safe for concurrent use.
type Table struct {
	ipv4, ipv6 int // addresses that share a prefix of this length count as one client
	seed       maphash.Seed
	sets       int // number of sets in each shard; a power of two
	shards     [shards]shard
	forgotten  atomic.Uint64
}

const (
	shards  = 64 // parts of the client table, each with a lock, so that event loops rarely contend
	ways    = 8  // entries in each set of the set-associative table
	minSets = 32
	maxSets = 2048 // sets in each shard; the table then holds a million clients in 32 MiB
)

// shard is a part of the table with its own lock, padded to fill a cache line.
type shard struct {
	mu   sync.Mutex
	sets [][ways]entry // allocated at the shard's first use
	_    [64 - 8 - 24]byte
}

// entry is one client. An entry with no connections and next in the past is as good as free.
type entry struct {
	key   [16]byte
	next  time.Duration // when the client's burst is fully refilled: GCRA's theoretical arrival time
	conns int32
}

// New returns a table sized for conns connections in total. Addresses with the same prefix of ipv4
// or ipv6 bits count as one client.
func New(ipv4, ipv6, conns int) *Table {
	return &Table{ipv4: ipv4, ipv6: ipv6, seed: maphash.MakeSeed(), sets: setsFor(conns)}
}

// setsFor returns the number of sets in each shard, between minSets and maxSets. It aims at four
// entries per connection, so that sets are rarely full.
func setsFor(conns int) int {
	need := max(4*conns/(shards*ways), minSets, 1)
	return min(1<<bits.Len(uint(need-1)), maxSets)
}

// Fits reports whether t has these prefix lengths, and is at least as large as New would make it for
// conns connections.
func (t *Table) Fits(ipv4, ipv6, conns int) bool {
	return t.ipv4 == ipv4 && t.ipv6 == ipv6 && t.sets >= setsFor(conns)
}

// Name formats the prefix under which addr is counted, without the length if it is a single address.
func (t *Table) Name(addr netip.Addr) string {
	p := t.Client(addr)
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// Client returns the prefix under which addr is counted.
func (t *Table) Client(addr netip.Addr) netip.Prefix {
	length := t.ipv6
	if addr.Is4() {
		length = t.ipv4
	}
	p, _ := addr.Prefix(length)
	return p
}

// Forgotten returns how often the table has lost track of a client: it evicted a client whose burst was
// not yet refilled, or had no room for a new client.
func (t *Table) Forgotten() uint64 { return t.forgotten.Load() }

// Admit counts a new connection from addr, unless it exceeds the limits. now is a positive,
// monotonic time.
func (t *Table) Admit(addr netip.Addr, l Limits, now time.Duration) Verdict {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	e := t.find(set, &key, now)
	if e == nil {
		return Admitted
	}
	if l.Conns > 0 && int(e.conns) >= l.Conns {
		return TooMany
	}
	if l.Burst > 0 && e.take(l, now) > 0 {
		return TooFast
	}
	e.conns++
	return Admitted
}

// Take counts a request from addr towards the rate in l, and returns 0. If the request exceeds the
// rate, Take counts nothing and returns how long the client has to wait. l.Burst must not be 0.
func (t *Table) Take(addr netip.Addr, l Limits, now time.Duration) (wait time.Duration) {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	if e := t.find(set, &key, now); e != nil {
		return e.take(l, now)
	}
	return 0
}

func (e *entry) take(l Limits, now time.Duration) (wait time.Duration) {
	next := max(e.next, now) + l.Span/time.Duration(l.Burst)
	if wait = max(next-now-l.Span, 0); wait == 0 {
		e.next = next
	}
	return wait
}

// Preview returns the client's connections and what Admit would decide. It counts nothing.
func (t *Table) Preview(addr netip.Addr, l Limits, now time.Duration) (conns int, v Verdict) {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	for i := range set {
		e := &set[i]
		if e.key != key {
			continue
		}
		switch {
		case l.Conns > 0 && int(e.conns) >= l.Conns:
			v = TooMany
		case l.Burst > 0 && max(e.next, now)+l.Span/time.Duration(l.Burst)-now > l.Span:
			v = TooFast
		}
		return int(e.conns), v
	}
	return 0, Admitted
}

// Add counts an existing connection without checking the limits.
func (t *Table) Add(addr netip.Addr, now time.Duration) {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	if e := t.find(set, &key, now); e != nil {
		e.conns++
	}
}

// Adjust adds n, which may be negative, to a client's count of connections, without checking the
// limits.
func (t *Table) Adjust(addr netip.Addr, n int, now time.Duration) {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	if e := t.find(set, &key, now); e != nil {
		e.conns = max(e.conns+int32(n), 0)
	}
}

// Release ends the count of a connection that was admitted or added.
func (t *Table) Release(addr netip.Addr) {
	s, set, key := t.lock(addr)
	defer s.mu.Unlock()
	for i := range set {
		if e := &set[i]; e.key == key && e.conns > 0 {
			e.conns--
			return
		}
	}
}

// lock finds the set where a client is, and locks its shard.
func (t *Table) lock(addr netip.Addr) (*shard, *[ways]entry, [16]byte) {
	key := t.Client(addr).Addr().As16()
	hash := maphash.Bytes(t.seed, key[:])
	s := &t.shards[hash%shards]
	s.mu.Lock()
	if s.sets == nil {
		s.sets = make([][ways]entry, t.sets)
	}
	return s, &s.sets[hash/shards&uint64(t.sets-1)], key
}

// find returns a client's entry, creating it if needed. In a full set it evicts the client without
// connections that has used least of its rate. If all have connections it returns nil, and the
// client is not counted.
func (t *Table) find(set *[ways]entry, key *[16]byte, now time.Duration) *entry {
	var free *entry
	for i := range set {
		e := &set[i]
		if e.key == *key {
			return e
		}
		if e.conns == 0 && (free == nil || e.next < free.next) {
			free = e
		}
	}
	if free == nil || free.next > now {
		t.forgotten.Add(1)
	}
	if free != nil {
		*free = entry{key: *key}
	}
	return free
}
