package holder

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/vip"
)

// termLeases is what Fallback needs of the cluster's node.
type termLeases interface {
	Leases
	Leader() (id string, term uint64)
}

// pair is what Fallback needs of cluster.Fallback.
type pair interface {
	PeerEvidence() cluster.PeerEvidence
	SetActive(on bool) bool
	SetStatus(cluster.FallbackStatus)
	SetEnabled(bool)
	SendAlive()
	Timeout(holds bool) time.Duration
}

// networkProbe is what Fallback needs of the network.
type networkProbe interface {
	SetTasks(vip.ProbeTasks)
	Result() vip.ProbeResult
}

// Fallback supplies a Holder with leases. It passes on the cluster's lease and, when a two-node
// cluster has lost its quorum, issues a local one, called a grant, for as long as the evidence
// allows. cluster.DecideFallback makes the decisions; Fallback schedules them and carries them out.
//
// An incumbent's grant keeps the term of the lease that it follows. A challenger's grant has the
// newest term that this node knows. It did not lead that term, so it never sends a release for it.
type Fallback struct {
	termLeases
	pair  pair
	probe networkProbe
	State func() AnnouncerState
	// Eligible reports whether this node could hold the addresses, drained or not.
	Eligible func() bool
	Drained  func() bool
	// Configured reports whether fallback is what the configuration asks for, and Forbidden whether
	// it says `quorum_loss hold`. With more than two peers, both may be false.
	Configured, Forbidden func() bool
	Announce              func()
	AnnounceDelay         time.Duration // see Delays.Announce
	// UseDiskState is called when only this node's ineligibility prevents a takeover.
	UseDiskState func()
	// OnEvent is called when a grant begins and ends. To keep the order it is called under a lock,
	// so it must not block or call the Fallback.
	OnEvent func(e Event, term uint64)
	log     *slog.Logger
	wakeup  wait.Signal // triggers an evaluation

	mu           sync.Mutex        // guards what follows
	heartbeat    time.Duration     // the heartbeat timeout as of the last evaluation; only evaluate changes it
	holdLimit    time.Duration     // as of the last evaluation, see cluster.PeerEvidence.HoldLimit
	grantTime    time.Duration     // as of the last evaluation, see cluster.GrantTime
	holding      cluster.HoldBasis // changed only by setHolding
	grant        cluster.Lease     // the current or last grant
	confirmed    time.Time         // when the evidence last allowed holding the address
	lastRun      time.Time         // when evaluate last ran
	runningSince time.Time         // since when evaluate has run without a gap
	waitedAt     time.Time         // when an evaluation last decided to wait, and so not to probe for the address
	aliveSentAt  time.Time         // when SendAlive was last called
	term         uint64            // the lease's term, while holding is HoldsQuorum
	holdTime     time.Duration     // for how long this node may hold, from confirmed on
	before       uint64            // the term of the last grant that became a lease, see Follows
	after        uint64            // the term of that lease
	since        time.Time         // when the grant began
	votesBlocked bool              // pair.SetActive is on
	logged       bool              // the grant has been logged
	enabled      bool              // see updateEnabled
	blocksThird  bool              // fallback has been enabled ever since the cluster was a pair without a learner
	orderedAt    time.Time         // see Order; zero: there is no order
	decision     cluster.Decision
	changed      chan struct{}
	count        uint64 // grants that lasted long enough to be logged
}

// NewFallback returns a Fallback that issues no grant until Run is called.
func NewFallback(l termLeases, p pair, s networkProbe, log *slog.Logger) *Fallback {
	return &Fallback{
		termLeases: l,
		pair:       p,
		probe:      s,
		heartbeat:  p.Timeout(false),
		log:        log,
		wakeup:     wait.NewSignal(),
		changed:    make(chan struct{}),
	}
}

// withoutQuorum reports whether h is one of the two fallback states.
func withoutQuorum(h cluster.HoldBasis) bool {
	return h == cluster.HoldsIncumbent || h == cluster.HoldsChallenger
}

// setHolding changes this node's right to the addresses. It is called with mu held.
func (f *Fallback) setHolding(h cluster.HoldBasis) {
	was := f.holding
	f.holding = h
	switch {
	case withoutQuorum(h) && !withoutQuorum(was):
		f.OnEvent(GrantBegan, f.grant.Term)
	case withoutQuorum(was) && !withoutQuorum(h):
		f.OnEvent(GrantEnded, f.grant.Term)
	}
}

// Run evaluates the evidence, periodically and on changes, until ctx ends.
func (f *Fallback) Run(ctx context.Context) {
	again := time.NewTimer(0)
	defer again.Stop()
	for changed := f.relayChange(); ; {
		again.Reset(f.evaluate(time.Now()))
		select {
		case <-ctx.Done():
			return
		case <-changed:
			changed = f.relayChange()
		case <-f.wakeup:
		case <-again.C:
		}
	}
}

// relayChange wakes the goroutines that wait on Changed, and returns the channel for the cluster's next
// change. The waiters do not poll, so the caller must keep that channel until it is closed.
func (f *Fallback) relayChange() <-chan struct{} {
	next := f.termLeases.Changed()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.notify()
	return next
}

// Changed is closed when the cluster's lease or the grant changes.
func (f *Fallback) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

// notify is called with mu held.
func (f *Fallback) notify() {
	close(f.changed)
	f.changed = make(chan struct{})
}

// aboutToEnd reports whether a lease is closer to expiry than a renewal normally lets it get.
func (f *Fallback) aboutToEnd(l cluster.Lease, now time.Time) bool {
	return l.Until.Sub(now) <= f.heartbeat/10
}

// Lease returns the cluster's lease if there is one, else the grant. If the last evaluation allows,
// a lease turns into a grant just before it expires, so that the address stays up without a gap.
func (f *Fallback) Lease() cluster.Lease {
	l := f.termLeases.Lease()
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	f.endGrantIfLeased(now, l)
	if l.Transferring || (l.Valid && !f.aboutToEnd(l, now)) {
		return l
	}
	if f.holding == cluster.HoldsQuorum {
		f.extend(now)
	}
	if withoutQuorum(f.holding) && now.Before(f.grant.Until) {
		return f.grant
	}
	return l
}

// extend turns an expiring lease into a grant. It is called with mu held.
func (f *Fallback) extend(now time.Time) {
	if now.Sub(f.confirmed) <= f.holdLimit {
		f.startGrant(now, cluster.HoldsIncumbent, f.term, f.holdTime-now.Sub(f.confirmed))
	}
}

// startGrant begins a grant, unless the cluster refuses to block this node's votes. The grant is valid for
// lasts, but at most for a heartbeat timeout, unless evaluate renews it. A heartbeat timeout is twice as
// long as a lease: takeovers are slower without a quorum, so a busy machine can be given more slack.
// It is called with mu held.
func (f *Fallback) startGrant(now time.Time, right cluster.HoldBasis, term uint64, lasts time.Duration) {
	if !f.pair.SetActive(true) {
		return
	}
	f.votesBlocked = true
	f.logged = false
	f.since = now
	f.confirmed = now
	f.grant = cluster.Lease{Valid: true, CaughtUp: true, Term: term, Until: now.Add(min(f.grantTime, lasts))}
	f.setHolding(right)
	f.notify()
}

// endGrantIfLeased replaces a grant with the cluster's lease, if that is valid again. It is called
// with mu held.
func (f *Fallback) endGrantIfLeased(now time.Time, l cluster.Lease) {
	if !withoutQuorum(f.holding) || !l.Valid || f.aboutToEnd(l, now) {
		return
	}
	f.before = f.grant.Term
	f.after = l.Term
	f.term = l.Term
	f.confirmed = now
	f.setHolding(cluster.HoldsQuorum)
	if f.logged {
		f.log.Info("HOLDER(quorum): the quorum is back", "term", l.Term, "alone", now.Sub(f.since).Round(time.Millisecond))
	}
}

// AnnounceRelease ends any grant, and passes the release on to the cluster unless this node held
// the address as a challenger.
func (f *Fallback) AnnounceRelease(term uint64) {
	f.mu.Lock()
	taken := f.holding == cluster.HoldsChallenger && f.grant.Term == term
	f.setHolding(cluster.HoldsNothing)
	f.mu.Unlock()
	if !taken {
		f.termLeases.AnnounceRelease(term)
	}
}

// ElectedIn reports whether this node was elected in the term, and so may send a release for it.
func (f *Fallback) ElectedIn(term uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.holding != cluster.HoldsChallenger || f.grant.Term != term
}

// Follows reports whether a grant of the term before has turned into the lease of the term after, without
// a break.
func (f *Fallback) Follows(before, after uint64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return before == f.before && after == f.after
}

// Enabled reports whether fallback is configured, or lasts from an earlier configuration.
func (f *Fallback) Enabled() bool {
	configured := f.Configured()
	f.mu.Lock()
	defer f.mu.Unlock()
	return configured || f.enabled
}

// updateEnabled returns whether fallback is enabled now. A pair that reloads a longer list of peers
// keeps it until the third node has become a learner, which may take days.
//
// Beside a learner, fallback can stay enabled, but cannot be turned on: once this node, or its previous
// process, has reported fallback as disabled, the learner may have been given a vote.
func (f *Fallback) updateEnabled(seen cluster.PeerEvidence) bool {
	configured, forbidden := f.Configured(), f.Forbidden()
	f.mu.Lock()
	defer f.mu.Unlock()
	if seen.Learner {
		f.enabled = configured && f.blocksThird
	} else {
		f.enabled = configured || (f.enabled && !forbidden && seen.Pair)
	}
	f.blocksThird = f.enabled && seen.Pair
	return f.enabled
}

// Order records or withdraws an operator's declaration that the other node is off, see
// cluster.Evidence.Ordered. The order stands until the other node is back, or this process ends.
func (f *Fallback) Order(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.orderedAt = (time.Time{})
	if on {
		f.orderedAt = time.Now()
	}
	f.wakeup.Send()
}

// expireOrder ends an order once the other node has been heard, unless that node abstains. During a grant
// the order lasts until the nodes have agreed on a holder, so that the address stays up. It is called
// with mu held.
func (f *Fallback) expireOrder(now time.Time, seen cluster.PeerEvidence) {
	if !withoutQuorum(f.holding) &&
		(!seen.Pair || (!seen.Abstains && seen.Path != "" && seen.Silence < now.Sub(f.orderedAt))) {
		f.orderedAt = time.Time{}
	}
}

// Status returns the last decision, and the number of logged grants.
func (f *Fallback) Status() (d cluster.Decision, count uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.decision, f.count
}

// idle reports whether this node holds nothing, blocks no votes and has no order.
func (f *Fallback) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.holding == cluster.HoldsNothing && !f.votesBlocked && f.orderedAt.IsZero()
}

// The intervals between evaluations: with a quorum, without one, and when a takeover is imminent.
const (
	checkQuorum   = 50 * time.Millisecond
	checkNoQuorum = 25 * time.Millisecond
	checkUrgent   = 5 * time.Millisecond
)

// evaluate gathers the evidence, calls cluster.DecideFallback and acts on the result. It returns
// the time until the next evaluation.
func (f *Fallback) evaluate(now time.Time) time.Duration {
	f.mu.Lock()
	f.heartbeat = f.pair.Timeout(f.holding != cluster.HoldsNothing)
	f.mu.Unlock()
	if !f.Enabled() && f.idle() {
		f.pair.SetEnabled(false)
		f.probe.SetTasks(vip.ProbeTasks{})
		return ticks.Until(5 * f.heartbeat)
	}
	eligible, drained, state, net := f.Eligible(), f.Drained(), f.State(), f.probe.Result()
	l, seen := f.termLeases.Lease(), f.pair.PeerEvidence()
	enabled := f.updateEnabled(seen)
	_, newest := f.termLeases.Leader()
	f.pair.SetEnabled(enabled)

	f.mu.Lock()
	was := f.holding
	if now.Sub(f.lastRun) > 2*f.heartbeat { // this process was paused; the limit is below any silence that allows a takeover
		f.runningSince = now
	}
	f.lastRun = now
	limit := seen.HoldLimit(f.heartbeat)
	if was != cluster.HoldsNothing && now.Sub(f.confirmed) > min(limit, f.holdLimit) {
		f.setHolding(cluster.HoldsNothing) // by now another may have taken the address
		f.notify()
	}
	f.holdLimit, f.grantTime = limit, cluster.GrantTime(f.heartbeat, now.Sub(net.ProbedAgain))
	f.endGrantIfLeased(now, l)
	f.expireOrder(now, seen)
	e := cluster.Evidence{
		Holds:          f.holding,
		Disabled:       !enabled,
		Eligible:       eligible,
		Drained:        drained,
		Ordered:        !f.orderedAt.IsZero(),
		Carrier:        state.Connected,
		Gateway:        gatewayEvidence(net, now),
		Free:           net.Free,
		SeparateLink:   net.SeparateLink,
		RunningFor:     now.Sub(f.runningSince),
		PeerEvidence:   seen,
		RepliesUnheard: seen.MissesReplies(now.Sub(net.RepeatedProbes.First), now.Sub(net.RepeatedProbes.Last), f.heartbeat),
	}
	switch {
	case l.Transferring:
		// Another node is about to lead.
		e.Holds = cluster.HoldsNothing
		e.Leader = true
		f.setHolding(cluster.HoldsNothing)
	case l.Valid && !f.aboutToEnd(l, now) && state.Held:
		e.Holds = cluster.HoldsQuorum
	}
	e.Claimed = f.addrClaimed(e, state, net, now, f.heartbeat)
	e.ClaimExpiredFor = f.claimExpiredFor(e, net, now)
	d := cluster.DecideFallback(e, f.heartbeat)
	useDisk := f.holding == cluster.HoldsNothing && !eligible && f.wouldAcquireIfEligible(e)
	f.act(now, l, e, d, newest)
	f.unblockVotes(now, l, state)
	right, grant, since := f.holding, f.grant, f.since
	decisionChanged := d.Act != f.decision.Act || d.Why != f.decision.Why
	f.decision = d
	if d.Act == cluster.ActWait {
		f.waitedAt = now
	}
	f.report(now, d, was, decisionChanged, e)
	sendAlive := (withoutQuorum(right) || seen.Silence > f.heartbeat/2) &&
		seen.Pair &&
		(enabled || e.Ordered) &&
		now.Sub(f.aliveSentAt) >= f.heartbeat/2
	if sendAlive {
		f.aliveSentAt = now
	}
	f.mu.Unlock()

	if sendAlive {
		f.pair.SendAlive()
	}
	if useDisk {
		f.UseDiskState()
	}
	self := cluster.FallbackStatus{}
	if withoutQuorum(right) {
		self = cluster.FallbackStatus{
			Since:     since,
			Term:      grant.Term,
			Incumbent: right == cluster.HoldsIncumbent,
			Gateway:   e.SeesGateway(f.heartbeat),
			Ordered:   e.Ordered,
		}
		if e.Fallback != nil {
			f.Announce()
		}
	}
	f.pair.SetStatus(self)
	probeTasks := vip.ProbeTasks{Gateway: enabled, Beacon: withoutQuorum(right)}
	replied := seen.HearsUs && seen.HearsUsAge < f.heartbeat // the peer's reply is as good as the gateway's, and costs no ARP
	probeTasks.Hurry = withoutQuorum(right) && !replied && limit < cluster.FallbackHoldTime(f.heartbeat)
	if right == cluster.HoldsNothing {
		probeTasks.Probe = d.ProbeInterval
	}
	f.probe.SetTasks(probeTasks)
	return f.interval(right, probeTasks.Probe > 0, seen)
}

// interval returns the time until the next evaluation.
func (f *Fallback) interval(right cluster.HoldBasis, probing bool, seen cluster.PeerEvidence) time.Duration {
	switch {
	case probing, right == cluster.HoldsNothing && seen.ProcessEnded:
		return checkUrgent
	case right == cluster.HoldsQuorum, right == cluster.HoldsNothing && seen.Silence < f.heartbeat/2:
		return ticks.Until(min(checkQuorum, f.heartbeat/5))
	case right == cluster.HoldsNothing && seen.Silence < f.heartbeat:
		return min(checkNoQuorum, f.heartbeat-seen.Silence) // wake when probing is due to begin
	}
	return checkNoQuorum
}

// gatewayEvidence converts the result of the gateway probes for cluster.DecideFallback.
func gatewayEvidence(net vip.ProbeResult, now time.Time) cluster.Gateway {
	g := cluster.Gateway{Name: net.Asked, NotRequired: net.NotRequired, NoRouter: net.NoRouter}
	if !net.LastAnswer.IsZero() {
		g.Answers, g.Age = true, now.Sub(net.LastAnswer)
	}
	if net.Gateway { // SteadySince shows a break only when it is over
		g.SteadyFor = now.Sub(net.SteadySince)
	}
	if !net.LosslessSince.IsZero() {
		g.LosslessFor = now.Sub(net.LosslessSince)
	}
	return g
}

// wouldAcquireIfEligible reports whether this node would probe for or take the address if it were
// eligible.
func (f *Fallback) wouldAcquireIfEligible(e cluster.Evidence) bool {
	e.Eligible = true
	e.Drained = false
	action := cluster.DecideFallback(e, f.heartbeat).Act
	return e.Holds == cluster.HoldsNothing && (action == cluster.ActProbe || action == cluster.ActAcquire)
}

// act carries out the decision d. newest is the newest term that this node knows. It is called with mu held.
func (f *Fallback) act(now time.Time, l cluster.Lease, e cluster.Evidence, d cluster.Decision, newest uint64) {
	switch {
	case d.Act == cluster.ActKeep && withoutQuorum(f.holding):
		if !time.Now().Before(f.grant.Until) {
			f.notify() // the grant has lapsed during a stall, and the Holder may have ended its term
		}
		lasts := max(f.grantTime, f.grant.Until.Sub(now)) // never shorten a grant: the kernel may have its deadline already
		f.confirmed, f.holdTime, f.grant.Until = now, d.HoldTime, now.Add(min(lasts, d.HoldTime))
	case d.Act == cluster.ActKeep && l.Valid:
		f.term = l.Term
		f.confirmed = now
		f.holdTime = d.HoldTime
		f.setHolding(cluster.HoldsQuorum)
	case d.Act == cluster.ActKeep:
		f.extend(now)
	case d.Act == cluster.ActAcquire:
		f.startGrant(now, cluster.HoldsChallenger, newest, d.HoldTime)
	case d.Act == cluster.ActRelease && f.holding != cluster.HoldsNothing:
		f.setHolding(cluster.HoldsNothing)
		f.notify()
	}
}

// unblockVotes lets this node vote and acknowledge again, once it has a lease, or its grant has
// expired and the address is removed. It is called with mu held.
func (f *Fallback) unblockVotes(now time.Time, l cluster.Lease, s AnnouncerState) {
	// A leader can have a lease while holding is HoldsNothing, if it could not keep the address without
	// a quorum.
	expired := f.holding == cluster.HoldsNothing && !now.Before(f.grant.Until)
	leased := (f.holding == cluster.HoldsQuorum || expired) && l.Valid && !f.aboutToEnd(l, now)
	gone := expired && s.Clear && !s.Answering
	if f.votesBlocked && (leased || gone) {
		f.votesBlocked = false
		f.pair.SetActive(false)
	}
}

// report logs and counts the grants that last, and logs new decisions of a standby without a quorum.
// It is called with mu held.
func (f *Fallback) report(now time.Time, d cluster.Decision, was cluster.HoldBasis, decisionChanged bool, e cluster.Evidence) {
	switch {
	case withoutQuorum(f.holding) && !f.logged && (f.holding == cluster.HoldsChallenger || now.Sub(f.since) > f.heartbeat):
		f.logged = true
		f.count++
		f.log.Warn("HOLDER(fallback): this node holds the address without a quorum; a witness on a third machine makes it certain",
			"why", d.Why, "taken", f.holding == cluster.HoldsChallenger, "term", f.grant.Term)
	case withoutQuorum(was) && f.holding == cluster.HoldsNothing && f.logged:
		f.logged = false
		f.log.Warn("HOLDER(fallback) ends", "why", d.Why, "alone", now.Sub(f.since).Round(time.Millisecond))
	case withoutQuorum(was) && d.Act == cluster.ActRelease: // the grant ended before it was logged
		f.log.Info("the address is not kept without a quorum", "why", d.Why)
	case decisionChanged &&
		f.holding == cluster.HoldsNothing &&
		e.Holds == cluster.HoldsNothing &&
		e.Pair &&
		!e.Disabled &&
		!e.Leader &&
		(e.ProcessEnded || e.Path == "" || e.Silence > 2*f.heartbeat):
		f.log.Info("no quorum", "fallback", d.Act, "why", d.Why)
	}
}
