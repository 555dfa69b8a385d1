package affinity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/state"
)

// This file sends visits to the cluster. Every node applies them to its table in
// state/affinity_table.go.

// These constants pace the proposals of Table.Run. Only one proposal is in flight at a time, and the
// next batch grows meanwhile.
const (
	batchMax       = 4096                   // the most clients taken from the overlay for a batch
	batchPause     = 20 * time.Millisecond  // the usual time from one proposal to the next
	batchLarge     = 512                    // a batch with this many clients counts as large
	batchPauseBusy = 60 * time.Millisecond  // the pause after a large batch that is not full
	batchGather    = 2 * time.Millisecond   // wait for more clients after an idle period
	batchRetry     = 200 * time.Millisecond // longest backoff: unsaved clients are lost if this node dies
	batchRepeat    = 2 * time.Second        // longest wait to resend a batch that is saved but not applied here
	batchTimeout   = 10 * time.Second       // the time limit of a proposal
	lastTimeout    = time.Second            // the time limit of the final flush when Run ends

	overflowLogEvery = time.Minute
)

// Run flushes the overlay into the replicated or local table until ctx ends. It then flushes what is
// left, for a second at most, and returns.
func (at *Table) Run(ctx context.Context) {
	for pause := batchPause; ; {
		begun := time.Now()
		n, err := at.flushBatch(ctx)
		at.saveTime(ctx)
		switch {
		case errors.Is(err, errBehind):
			at.awaitNews(ctx)
			pause = batchRetry
		case err != nil:
			pause = min(2*pause, batchRetry)
		case n == 0:
			pause = 0 // nothing to wait for but the next client
		case n >= localBusy && n < batchMax && at.config.Load().isLocal():
			at.gatherLocally(ctx)
			// The pause counts from the start of the batch, so it has usually passed during
			// gatherLocally.
			pause = batchPause
		default:
			pause = batchPauseFor(n)
		}
		if pause == 0 {
			pause = batchPause
			if at.awaitChange(ctx) && wait.Sleep(ctx, batchGather) {
				continue
			}
		} else if wait.Sleep(ctx, pause-time.Since(begun)) {
			continue
		}
		at.flushRemaining(ctx)
		return
	}
}

// errBehind means that the cluster has saved a batch, but this node has not applied it, as with a stuck
// disk. The batch stays in the overlay, since the table here lacks its clients.
var errBehind = errors.New("the other nodes have the clients")

// awaitNews delays the repetition of a batch that the cluster has already saved, until another visit
// arrives or batchRepeat has passed.
func (at *Table) awaitNews(ctx context.Context) {
	select {
	case <-at.wake:
	case <-time.After(batchRepeat):
	case <-ctx.Done():
	}
}

// awaitChange waits until there is something to propose. It returns false when ctx has ended.
func (at *Table) awaitChange(ctx context.Context) bool {
	var due <-chan time.Time
	for {
		if due == nil && at.deferred.Load() > 0 {
			due = time.After(at.config.Load().lag.delay())
		}
		select {
		case <-at.wake:
		case <-due:
			at.deferredDue.Store(true)
			return true
		case <-ctx.Done():
			return false
		}
		if at.overlay.size.Load() > 0 || at.deferredDue.Load() {
			return true
		}
	}
}

// batchPauseFor returns the pause after a proposal of n clients. Every proposal, however small,
// keeps several threads busy and delays connections, so proposals are rarer under load. A full
// batch means a backlog, and gets the short pause.
func batchPauseFor(n int) time.Duration {
	if n >= batchLarge && n < batchMax {
		return batchPauseBusy
	}
	return batchPause
}

// flushRemaining flushes what is left when ctx has ended.
func (at *Table) flushRemaining(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastTimeout)
	defer cancel()
	at.deferredDue.Store(true)
	for {
		n, err := at.flushBatch(ctx)
		if err != nil {
			size, _ := at.Pending(at.Clock.At(time.Now()))
			at.log.Warn("latest client affinity not saved", "service", at.service, "clients", size, "err", err)
			return
		}
		if n == 0 {
			at.saveTime(ctx)
			return
		}
	}
}

// flushBatch saves one batch, with the deferred visits, and returns how many clients were in it.
func (at *Table) flushBatch(ctx context.Context) (int, error) {
	if err := at.flushing.Lock(ctx); err != nil {
		return 0, err
	}
	defer at.flushing.Unlock()
	cfg, now := at.config.Load(), at.Clock.At(time.Now())
	batch, visits := at.collect(now)
	due := at.deferredDue.Swap(false)
	if len(batch) == 0 && !due {
		return 0, nil
	}
	// Deferred visits come first in the proposal, so that the batch's new clients do not evict the
	// clients of these visits.
	deferred, earlier := at.collectDeferred(cfg, now)
	size := len(batch) + len(deferred)
	if size == 0 {
		return 0, nil
	}
	at.logOverflow()
	var r state.Result
	var err error
	if at.mustCatchUp(cfg, batch) {
		r, err = at.catchUp(ctx, batch, earlier, visits, now)
	} else {
		r, err = at.save(ctx, cfg, slices.Insert(visits, 0, earlier...), now)
	}
	if err != nil && r.Err == nil {
		at.failures.Add(1)
		at.requeue(batch)
		at.trimBacklog(now)
		at.deferredDue.Store(true)
		if ctx.Err() == nil {
			at.logFailure(err)
		}
		if r.Index != 0 {
			err = fmt.Errorf("%w: %w", errBehind, err)
		}
		return size, err
	}
	at.logFailure(nil)
	if r.Err != nil { // the state has refused the batch, and would refuse a retry too
		at.refused.Add(uint64(size))
		at.log.Warn("client affinity not saved", "service", at.service, "clients", size, "err", r.Err)
	}
	at.commitDeferred(deferred)
	at.commit(batch, cfg)
	return size, nil
}

// trimBacklog makes room in the overlay for new clients while nothing can be saved. It forgets expired
// clients, and the oldest clients in excess of ClientsMax or three quarters of the overlay, whichever
// is more. The table would drop those too. The caller holds the lock at.flushing.
func (at *Table) trimBacklog(now state.Time) {
	cfg := at.config.Load()
	at.overlay.trim(max(cfg.ClientsMax, at.limit/4*3), func(n *overlayEntry) bool {
		return expired(n.used, now, cfg.Tracking)
	})
}

// save puts visits into the table of cfg. The caller holds the lock at.flushing.
func (at *Table) save(ctx context.Context, cfg *tableConfig, visits []state.Visit, now state.Time) (state.Result, error) {
	if cfg.isLocal() {
		cfg.local.Record(cfg.Service, visits, now, state.Time(localPause.Milliseconds()))
		return state.Result{}, nil
	}
	return at.proposeVisits(ctx, now, state.Visits{Service: at.id, Clients: visits})
}

// proposeVisits proposes a command with the time t, and waits for batchTimeout at most.
func (at *Table) proposeVisits(ctx context.Context, t state.Time, ops ...state.Op) (state.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	return at.propose(ctx, state.Command{Time: t, Ops: ops})
}

// logFailure logs the first failed proposal, and the first successful proposal after it. The caller
// holds the lock at.flushing.
func (at *Table) logFailure(err error) {
	switch failed := at.failing.Swap(err != nil); {
	case err != nil && !failed:
		at.log.Warn("client affinity not saved; trying again", "service", at.service, "err", err)
	case err == nil && failed:
		at.log.Info("client affinity is saved again", "service", at.service)
	}
}

// logOverflow logs that clients were not recorded because the overlay was full, once a minute at most.
// The caller holds the lock at.flushing.
func (at *Table) logOverflow() {
	if n, now := at.overflow.Load(), time.Now(); n > at.loggedOverflow && now.Sub(at.overflowLogged) >= overflowLogEvery {
		at.log.Warn("affinity table is behind: new clients are served without affinity",
			"service", at.service, "visits", n-at.loggedOverflow)
		at.loggedOverflow = n
		at.overflowLogged = now
	}
}

// Flush saves the clients that are in the overlay now, and the deferred visits. It does not wait for
// clients that arrive meanwhile.
func (at *Table) Flush(ctx context.Context) error {
	left := at.overlay.size.Load()
	if at.deferred.Load() > 0 {
		at.deferredDue.Store(true)
		left = max(left, 1)
	}
	for until := at.sent.Load() + left; left > 0; left = min(until-at.sent.Load(), at.overlay.size.Load()) {
		if n, err := at.flushBatch(ctx); n == 0 || err != nil {
			return err
		}
	}
	return nil
}

// collect builds the next batch from the least recently seen clients, the oldest first. The table
// assigns its slots in the order of the visits, and the original pen did so in order of arrival. So if
// the batch's new clients arrived in a different order, visits begins with them in order of arrival.
//
// Every visit names its server, because the table may have dropped the client when the batch arrives.
func (at *Table) collect(now state.Time) (batch []visit, visits []state.Visit) {
	oldest, size := at.overlay.end(false, batchMax, func(n *overlayEntry) {
		n.inBatch = true
		n.changed = false
	})
	batch, visits = oldest[:size], make([]state.Visit, 0, size)
	at.requeue(oldest[size:])
	var fresh []newClient
	for i := range batch {
		v := batch[i].at(now)
		if batch[i].fresh {
			fresh = append(fresh, newClient{batch[i].firstSerial, v})
		}
		visits = append(visits, v)
	}
	bySerial := func(a, b newClient) int { return cmp.Compare(a.serial, b.serial) }
	if !slices.IsSortedFunc(fresh, bySerial) {
		slices.SortFunc(fresh, bySerial)
		arrivals := make([]state.Visit, 0, len(fresh)+len(visits))
		for _, a := range fresh {
			arrivals = append(arrivals, a.visit)
		}
		visits = append(arrivals, visits...)
	}
	return batch, visits
}

// newClient is a client that counts as new, see overlayEntry.fresh.
type newClient struct {
	serial uint64
	visit  state.Visit
}

// requeue marks the overlay entries of a batch that was not saved as pending again.
func (at *Table) requeue(batch []visit) {
	for i := range batch {
		s := at.overlay.lock(fingerprint(batch[i].client))
		n := s.find(batch[i].client)
		n.inBatch = false
		n.changed = true
		s.mu.Unlock()
	}
}

// commit finishes a batch that the table has applied or refused: entries that have not changed since
// leave the overlay, and their counters move to their table slots.
func (at *Table) commit(batch []visit, savedWith *tableConfig) {
	at.switching.Lock()
	defer at.switching.Unlock()
	cfg, now := at.config.Load(), at.Clock.At(time.Now())
	if cfg.local != savedWith.local {
		at.requeue(batch)
		return
	}
	for i := range batch {
		at.commitOne(batch[i].client, batch[i].used, cfg.table, now)
	}
	at.sent.Add(int64(len(batch)))
}

func (at *Table) commitOne(client netip.Addr, used state.Time, table *state.Table, now state.Time) {
	owner := fingerprint(client)
	e, ok := table.Lookup(client)
	s := at.overlay.lock(owner)
	defer s.mu.Unlock()
	n := s.find(client)
	if ok {
		at.counters.add(e.Slot, owner, n.counters, n.fresh)
		n.counters = clientCounters{}
		n.fresh = false
		if recent(used, now) { // not for an old visit: another node may have deferred a later one
			at.noteSaved(e, used)
		}
	}
	n.inBatch = false
	if n.changed {
		n.changedAt = now
		return
	}
	s.remove(n)
	at.overlay.size.Add(-1)
}
