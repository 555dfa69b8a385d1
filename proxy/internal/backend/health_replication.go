package backend

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/internal/health"
	"pen/state"
)

// How the failureReporter paces itself.
const (
	reportEvery     = time.Second     // time between two proposals about one server, except in reportAll
	reportTimeout   = 5 * time.Second // timeout of one proposal
	shutdownTimeout = time.Second     // timeout of the final proposals at shutdown
)

// failureSync compares a server's replicated health (mark, down, silent) with what this node has seen.
// The data plane updates the server at once without waiting; the failureReporter then proposes
// whatever differs from the state. An echo is this node's own proposal coming back in a view.
type failureSync struct {
	queued atomic.Bool // the server is on the failureReporter's list

	mu                 sync.Mutex    // guards the fields below
	addr               state.Address // the server's address in the newest view; its host name may change
	port               uint16
	stateFailedAt      state.Time // the server's failure mark in the newest view
	proposedFail       state.Time // the failure mark that we last proposed, until a view has it
	proposedRecover    state.Time // the failure mark that we proposed to clear, until a view shows that
	stateDown          state.Down // the server's health verdict in the newest view
	cleared            state.Time // Since of the verdict that clearDown last removed
	resent             bool       // our health verdict was proposed again after the state contradicted it
	stateSilent        state.Time // Silent.Since in the newest view
	proposedSilent     state.Time // the Silent.Since that we last proposed
	silenceEchoPending bool       // proposedSilent has not come back in a view yet
	lastReport         time.Time  // when we last proposed anything
}

// lacksDown reports whether the replicated verdict differs from now, this node's verdict. A different
// reason counts only if it is another kind of cause, as when a database replica that was down only for
// its role has died.
func (n *failureSync) lacksDown(now state.Down) bool {
	return (now.Since == 0) != (n.stateDown.Since == 0) || !health.SameCause(now.Reason, n.stateDown.Reason)
}

// updateFrom applies a new view's data about v, above all its failure mark. An external change of the
// mark overrides the local mark. The echo of our own proposal does not, because it may be older than
// the local value. outdated reports that the state lacks something that this node knows, so that v must
// be queued for replication again. That can happen if an earlier proposal was still in flight when v
// was last compared with the state.
func (v *Server) updateFrom(srv *state.Server, marked viewContext) (outdated bool) {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addr = srv.Address
	n.port = srv.Port
	v.setOperatorState(srv)
	v.setName(srv.Name)
	outdated = v.updateDown(srv.Down, marked)
	outdated = v.updateSilence(srv.Silent) || outdated
	failedAt := srv.FailedAt
	if failedAt == n.stateFailedAt {
		return outdated
	}
	echo := (failedAt != 0 && failedAt == n.proposedFail) || (failedAt == 0 && n.proposedRecover == n.stateFailedAt)
	n.stateFailedAt = failedAt
	n.proposedFail = 0
	n.proposedRecover = 0
	if !echo {
		v.setFailedAt(failedAt)
	}
	return outdated || state.Time(v.failedAt.Load()) != failedAt
}

// failureReporter replicates failures and recoveries of servers. It proposes only the latest status of
// each server, normally at most once a second.
type failureReporter struct {
	service  string
	log      *slog.Logger
	propose  propose
	clock    *state.Clock
	wake     wait.Signal
	failures atomic.Uint64 // proposals that have failed, or that the state has refused
	draining atomic.Bool   // this node is draining or suspended, and replicates no new findings
	local    atomic.Bool   // a standby's findings are not replicated, see Service.followRole

	reporting wait.Mutex // held while proposing
	failing   bool       // the last proposal has failed; guarded by reporting

	mu     sync.Mutex // guards queued
	queued []*Server
}

func newFailureReporter(log *slog.Logger, propose propose, service string) *failureReporter {
	return &failureReporter{service: service, log: log, propose: propose, wake: wait.NewSignal(), reporting: wait.NewMutex()}
}

// SetDraining says whether this node only keeps its connections, because it is draining or suspended.
// It then does not replicate the server failures that it sees, and changes no client's server, because
// it may be the only node that cannot reach the servers. When that mode ends, it forgets those
// failures; otherwise the next view would cause them to be replicated.
func (s *Service) SetDraining(on bool) {
	if cfg := s.config.Load(); !on && cfg != nil && s.reporter.draining.Load() {
		for i := range cfg.slots {
			cfg.slots[i].server.forgetOwnFailures()
		}
		for _, slot := range []*serverSlot{cfg.emergency, cfg.abuse} {
			if slot != nil {
				slot.server.forgetOwnFailures()
			}
		}
	}
	s.reporter.draining.Store(on)
}

// forgetOwnFailures drops the mark and the silence that only this node has.
func (v *Server) forgetOwnFailures() {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	if state.Time(v.failedAt.Load()) != n.stateFailedAt {
		v.setFailedAt(n.stateFailedAt)
	}
	if n.stateSilent == 0 && v.silent.Swap(nil) != nil {
		v.transitions.changedExternally.Store(true)
	}
}

// queue schedules v's status for replication, unless this node keeps its findings to itself. It does not
// wait for the proposal.
func (fr *failureReporter) queue(v *Server) {
	if fr.draining.Load() || fr.local.Load() || v.sync.queued.Swap(true) {
		return
	}
	fr.mu.Lock()
	fr.queued = append(fr.queued, v)
	fr.mu.Unlock()
	fr.wake.Send()
}

// run proposes what is queued until ctx ends, then flushes the rest for at most shutdownTimeout.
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

// reportPending reports the queued servers whose reportEvery has elapsed, and returns how long to wait
// for the next one. If no server is left in the queue, or ctx ends before it can begin, it returns an
// hour.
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

// reportAll reports all queued servers, ignoring reportEvery. It gives up if ctx ends while another
// report is in progress.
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

func (fr *failureReporter) drainQueue() []*Server {
	fr.mu.Lock()
	defer fr.mu.Unlock()
	list := fr.queued
	fr.queued = nil
	return list
}

// requeue puts v back on the list of servers to report, unless it is already on it.
func (fr *failureReporter) requeue(v *Server) {
	fr.mu.Lock()
	defer fr.mu.Unlock()
	if !v.sync.queued.Swap(true) || !slices.Contains(fr.queued, v) {
		fr.queued = append(fr.queued, v)
	}
}

// report proposes what the state lacks about v. It returns false if that should be retried.
func (fr *failureReporter) report(ctx context.Context, v *Server) bool {
	v.sync.queued.Store(false) // from here on, a change of v's health queues v again
	c, ok := fr.command(v)
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	r, err := fr.propose(ctx, c)
	// Of consecutive failed proposals only the first is logged, and then the next success: without a
	// quorum, proposals may fail for days.
	switch {
	case err != nil && !fr.failing:
		fr.log.Warn("server failure or recovery not saved; trying again", "service", fr.service, "server", v.Number(), "err", err)
	case err == nil && fr.failing:
		fr.log.Info("server failures and recoveries are saved again", "service", fr.service)
	}
	fr.failing = err != nil
	if r.Err != nil { // not retried: what the state refuses, it will refuse again
		fr.log.Warn("server failure or recovery not saved", "service", fr.service, "server", v.Number(), "err", r.Err)
	}
	if err != nil || r.Err != nil {
		fr.failures.Add(1)
	}
	return err == nil
}

// command returns what to propose about v, if anything.
func (fr *failureReporter) command(v *Server) (state.Command, bool) {
	n := &v.sync
	n.mu.Lock()
	defer n.mu.Unlock()
	failedAt, down, silent := state.Time(v.failedAt.Load()), v.downNow(), v.silentNow()
	lacksSilence := silent.Since != n.stateSilent
	if failedAt == n.stateFailedAt && !n.lacksDown(down) && !lacksSilence {
		return state.Command{}, false
	}
	n.lastReport = time.Now()
	c := state.Command{Time: fr.clock.At(n.lastReport)}
	if n.lacksDown(down) {
		c.Ops = append(c.Ops, state.UpdateHealth{
			Service: fr.service,
			Index:   v.index,
			Was:     n.addr,
			Port:    n.port,
			From:    n.stateDown.Since,
			To:      down,
		})
	}
	if lacksSilence {
		n.proposedSilent = silent.Since
		n.silenceEchoPending = true
		c.Ops = append(c.Ops, state.UpdateHealth{
			Service: fr.service,
			Index:   v.index,
			Was:     n.addr,
			Port:    n.port,
			From:    n.stateSilent,
			To:      silent,
			Silent:  true,
		})
	}
	if failedAt < n.stateFailedAt { // the server has come back, or the clock was set back
		n.proposedRecover = n.stateFailedAt
		c.Ops = append(c.Ops, state.ClearFailed{
			Service:  fr.service,
			Index:    v.index,
			Was:      n.addr,
			Port:     n.port,
			FailedAt: n.stateFailedAt,
		})
	}
	if failedAt != 0 && failedAt != n.stateFailedAt {
		n.proposedFail = failedAt
		n.proposedRecover = 0
		c.Ops = append(c.Ops, state.MarkFailed{
			Service:  fr.service,
			Index:    v.index,
			Was:      n.addr,
			Port:     n.port,
			FailedAt: failedAt,
		})
	}
	return c, true
}
