package state

import "sync/atomic"

// MaxVisitLag returns how long a node may wait before it proposes a client's visit, in milliseconds.
// Meanwhile the client may expire in the affinity table. So a table retains an expired client for that
// long, and a visit with KeepServer revives the client.
func (v *View) MaxVisitLag() Time {
	if !v.Level().retainsExpiredClients() {
		return 0
	}
	return 10 * 60 * 1000
}

func (t *Table) retains(d data) bool {
	return uint64(d.used())+uint64(t.retention) >= uint64(t.horizon.Load())
}

// NearEviction reports whether the table is nearly full, and e is at least half as old as the client
// that would be evicted next. It is an estimate, and may differ between nodes.
func (t *Table) NearEviction(e Entry, now Time) bool {
	return t.Len() >= t.Max()-t.Max()/8 &&
		2*(now-e.Used) >= now-Time(t.lruUsed.Load())*1000
}

func (t *Table) publishOldest() {
	if t.oldest != 0 {
		t.lruUsed.Store(t.pages.at(t.oldest.slot()).load().used())
	}
}

// Known returns the number of clients in the table that have not expired. It is meant for reports, and
// can be too high: expired clients are counted from the old end of the LRU list, a bounded number with
// each command.
func (t *Table) Known() int { return max(0, t.Len()-int(t.expired.count.Load())) }

// expiredRun tracks the unbroken run of expired clients at the old end of the LRU list. It is derived
// from the table, and is not part of a snapshot.
type expiredRun struct {
	count  atomic.Int64
	newest link
	has    []bool // by table slot: whether its client is counted as expired
}

// countExpired extends the run t.expired by the clients that have expired since the previous call. One
// call adds a bounded number of clients.
func (t *Table) countExpired() {
	const atOnce = 16 << 10
	run, at := &t.expired, t.oldest
	if run.newest != 0 {
		_, links := t.pages.read(run.newest.slot())
		at = links.newer
	}
	for n := 0; at != 0 && n < atOnce; n++ {
		r, links := t.pages.read(at.slot())
		if r.load().used() >= t.horizon.Load() {
			return
		}
		run.has = append(run.has, make([]bool, max(0, int(at.slot())+1-len(run.has)))...)
		run.has[at.slot()], run.newest = true, at
		run.count.Add(1)
		at = links.newer
	}
}

// leave removes a table slot from the run of expired clients, if it is in it. It is called whenever a
// slot is unlinked from the LRU list; older is the slot's older neighbour.
func (run *expiredRun) leave(slot uint32, older link) {
	if int(slot) < len(run.has) && run.has[slot] {
		run.has[slot] = false
		run.count.Add(-1)
		if run.newest == linkTo(slot) {
			run.newest = older
		}
	}
}
