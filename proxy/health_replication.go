package proxy

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/wait"
	"pen/state"
)

// How the failureReporter paces itself.
const (
	reportEvery     = time.Second     // between two proposals about one server
	reportTimeout   = 5 * time.Second // for a proposal
	shutdownTimeout = time.Second     // for everything that is told when the proxy ends
)

// failureSync is what this node and the state have to agree on about a server: its
// mark. The data plane sets (*server).failedAt at once and goes on; the failureReporter
// proposes what differs from the state.
type failureSync struct {
	queued atomic.Bool // on the failureReporter's list

	mu                 sync.Mutex    // guards the rest
	addr               state.Address // as the newest view has it: the same server, but perhaps another name for it
	port               uint16
	stateFailedAt      state.Time // the mark in the newest view
	proposedFail       state.Time // the mark of our last state.MarkFailed, until its echo is seen
	proposedRecover    state.Time // the mark that our last state.ClearFailed takes away, likewise
	stateDown          state.Time // since when the newest view says that it fails its health checks
	stateHasHealth     bool       // the state has room for that: it is of level 3
	cleared            state.Time // the same of a server that was not checked any more
	resent             bool       // the state was told again what it has been told otherwise
	stateSilent        state.Time // since when the newest view says that it answers nobody
	proposedSilent     state.Time // what we last said about that, until its echo is seen
	silenceEchoPending bool       // there is such an echo to come
	lastReport         time.Time  // when we last proposed anything
}

// lacksDown reports whether the state says otherwise than the health checks of this node.
func (n *failureSync) lacksDown(now state.Down) bool {
	return n.stateHasHealth && (now.Since == 0) != (n.stateDown == 0)
}

// updateFrom takes notice of what a new view says about v, above all of its mark. A mark that other hands have
// changed wins over ours; the echo of our own news does not, because it may be
// older than what has happened here since. Outdated tells that this is so, and that the state
// has to hear of it: when that was looked at last, the failure may have been on its way.
func (v *server) updateFrom(srv *state.Server, marked markOrigin) (outdated bool) {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addr, n.port = srv.Address, srv.Port
	v.setOperatorState(srv)
	v.setName(srv.Name)
	outdated = v.updateDown(srv.Down, marked)
	outdated = v.updateSilence(srv.Silent) || outdated
	failedAt := srv.FailedAt
	if !marked.ambiguous {
		v.operatorMark.Store(0)
	}
	if failedAt == n.stateFailedAt {
		return outdated
	}
	echo := failedAt != 0 && failedAt == n.proposedFail || failedAt == 0 && n.proposedRecover == n.stateFailedAt
	n.stateFailedAt, n.proposedFail, n.proposedRecover = failedAt, 0, 0
	if !echo {
		v.setFailedAt(failedAt)
		if marked.ambiguous {
			v.operatorMark.Store(int64(failedAt))
		}
	}
	return outdated || state.Time(v.failedAt.Load()) != failedAt
}

// failureReporter tells the state which servers have failed and which have come back. It
// tells the latest about each server, at most once a second.
type failureReporter struct {
	service  string
	log      *slog.Logger
	propose  propose
	clock    *state.Clock
	wake     wait.Signal
	failures atomic.Uint64 // proposals that failed, each of which is tried again

	reporting wait.Mutex // held while something is told

	mu     sync.Mutex // guards list
	queued []*server
}

func newFailureReporter(log *slog.Logger, propose propose, service string) *failureReporter {
	return &failureReporter{service: service, log: log, propose: propose, wake: wait.NewSignal(), reporting: wait.NewMutex()}
}

// queue asks that the state be told about v's mark. It never waits.
func (fr *failureReporter) queue(v *server) {
	if v.sync.queued.Swap(true) {
		return
	}
	fr.mu.Lock()
	fr.queued = append(fr.queued, v)
	fr.mu.Unlock()
	fr.wake.Send()
}

// run tells what is queued until ctx ends, and then what is left, for a second
// at most.
func (fr *failureReporter) run(ctx context.Context) {
	for {
		wait := fr.reportPending(ctx)
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
			defer cancel()
			fr.reportAll(last)
			return
		case <-fr.wake:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// reportPending tells about the servers whose turn it is and returns how long to wait
// for the next: long, if ctx has ended.
func (fr *failureReporter) reportPending(ctx context.Context) time.Duration {
	wait := time.Hour
	if fr.reporting.Lock(ctx) != nil {
		return wait
	}
	defer fr.reporting.Unlock()
	for _, v := range fr.drainQueue() {
		v.sync.mu.Lock()
		rest := reportEvery - time.Since(v.sync.lastReport)
		v.sync.mu.Unlock()
		if rest > 0 || !fr.report(ctx, v) {
			wait = min(wait, max(rest, reportEvery/10))
			fr.requeue(v)
		}
	}
	return wait
}

// reportAll tells everything that is queued, without waiting for anybody's turn, unless
// ctx ends before what is being told.
func (fr *failureReporter) reportAll(ctx context.Context) {
	if fr.reporting.Lock(ctx) != nil {
		return
	}
	defer fr.reporting.Unlock()
	for _, v := range fr.drainQueue() {
		if !fr.report(ctx, v) {
			fr.requeue(v)
		}
	}
}

func (fr *failureReporter) drainQueue() []*server {
	fr.mu.Lock()
	defer fr.mu.Unlock()
	list := fr.queued
	fr.queued = nil
	return list
}

// requeue puts v on the list again. It is still marked as queued, or has been
// queued anew meanwhile.
func (fr *failureReporter) requeue(v *server) {
	fr.mu.Lock()
	defer fr.mu.Unlock()
	if v.sync.queued.Swap(true) {
		for _, on := range fr.queued {
			if on == v {
				return
			}
		}
	}
	fr.queued = append(fr.queued, v)
}

// report proposes what the state does not know about v. It reports whether it could.
func (fr *failureReporter) report(ctx context.Context, v *server) bool {
	v.sync.queued.Store(false) // from here on, a change queues it again
	c, ok := fr.command(v)
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r, err := fr.propose(ctx, c)
	if err == nil {
		err = r.Err
	}
	if err != nil {
		fr.failures.Add(1)
		fr.log.Warn("server failure or recovery not saved", "service", fr.service, "server", v.index, "err", err)
		return r.Err != nil // what the state refuses, it will refuse again
	}
	return true
}

// command returns what to propose about v, if anything.
func (fr *failureReporter) command(v *server) (state.Command, bool) {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	failedAt, down, silent := state.Time(v.failedAt.Load()), v.downNow(), v.silentNow()
	lacksSilence := n.stateHasHealth && silent.Since != n.stateSilent
	if failedAt == n.stateFailedAt && !n.lacksDown(down) && !lacksSilence {
		return state.Command{}, false
	}
	n.lastReport = time.Now()
	c := state.Command{Time: fr.clock.At(n.lastReport)}
	if n.lacksDown(down) {
		c.Ops = append(c.Ops, state.UpdateHealth{Service: fr.service, Index: v.index, Was: n.addr, Port: n.port, From: n.stateDown, To: down})
	}
	if lacksSilence {
		n.proposedSilent, n.silenceEchoPending = silent.Since, true
		c.Ops = append(c.Ops, state.UpdateHealth{Service: fr.service, Index: v.index, Was: n.addr, Port: n.port, From: n.stateSilent, To: silent, Silent: true})
	}
	if failedAt < n.stateFailedAt { // the server has come back, or the clock was set back
		n.proposedRecover = n.stateFailedAt
		c.Ops = append(c.Ops, state.ClearFailed{Service: fr.service, Index: v.index, Was: n.addr, Port: n.port, Mark: n.stateFailedAt})
	}
	if failedAt != 0 && failedAt != n.stateFailedAt {
		n.proposedFail, n.proposedRecover = failedAt, 0
		c.Ops = append(c.Ops, state.MarkFailed{Service: fr.service, Index: v.index, Was: n.addr, Port: n.port, Mark: failedAt})
	}
	return c, true
}
