package cluster

import (
	"strings"
	"testing"
	"time"
)

// evidence is of a challenger that may take the address.
func evidence() Evidence {
	return Evidence{
		Eligible: true, Carrier: true, Free: true, RunningFor: time.Hour,
		Name: "the gateway", Answers: true, SteadyFor: time.Hour,
		Pair: true, Path: "gossip", Silence: 700 * ms, HasReported: true,
	}
}

func TestFallback(t *testing.T) {
	free := evidence()
	kept := free // a holder that may keep the address
	kept.Holds, kept.Free = HoldsIncumbent, false
	ended := free // a challenger whose other node was killed a moment ago
	ended.Silence, ended.ProcessEnded, ended.Leader, ended.Free, ended.Answers = 5*ms, true, true, false, false
	rival := func(incumbent, gateway bool) *FallbackStatus {
		return &FallbackStatus{Since: t0, Incumbent: incumbent, Gateway: gateway}
	}
	ordered := free // only an operator's order lets this challenger take the address
	ordered.Ordered = true
	ordered.Disabled = true
	ordered.Claimed = true
	ordered.Free = false
	ordered.Answers = false
	keptOnOrder := ordered
	keptOnOrder.Holds = HoldsChallenger
	keptOnOrder.RepliesUnheard = true
	abstaining := free // a challenger that hears the other node, and has its promise
	abstaining.Abstains = true
	abstaining.Silence = 0
	oldExit := ended // the exit no longer replaces the gateway
	oldExit.ProcessEndedAge = time.Hour
	oldExit.Free = true
	first := kept // the first in rank of two challengers that both hold the address
	first.Holds = HoldsChallenger
	first.Fallback = rival(false, true)
	old := func(e *Evidence) { e.HasReported, e.Silence = false, 3*time.Second }
	for _, c := range []struct {
		name string
		from Evidence
		do   func(e *Evidence)
		want Action
		why  string
	}{
		{"challenger: all is as it should be", free, func(*Evidence) {}, ActAcquire, "silent"},
		{"challenger: heard a moment ago", free, func(e *Evidence) { e.Silence = 199 * ms }, ActWait, "heard by gossip"},
		{"challenger: the address is asked for in time", free, func(e *Evidence) { e.Silence, e.Free = 200*ms, false }, ActProbe, "asking"},
		{"challenger: also while raft still believes in the leader", free, func(e *Evidence) { e.Silence, e.Free, e.Leader = 200*ms, false, true }, ActProbe, "asking"},
		{"challenger: not silent for long enough", free, func(e *Evidence) { e.Silence = 699 * ms }, ActProbe, "asking"},
		{"challenger: a leader", free, func(e *Evidence) { e.Leader, e.Silence = true, 10*ms }, ActWait, "leader"},
		{"challenger: never heard", free, func(e *Evidence) { e.Path, e.Silence = "", 29*time.Second }, ActWait, "never heard"},
		{"challenger: never heard, later", free, func(e *Evidence) { e.Path, e.Silence = "", 30*time.Second }, ActAcquire, ""},
		{"challenger: never heard, second in rank", free, func(e *Evidence) { e.Path, e.Silence, e.Outranks = "", 30*time.Second, true }, ActWait, "31s"},
		{"challenger: no gateway", free, func(e *Evidence) { e.Answers = false }, ActWait, "no answer of the gateway"},
		{"challenger: the gateway has ceased to answer", free, func(e *Evidence) { e.Age = 500 * ms }, ActWait, "no answer of the gateway"},
		{"challenger: the gateway has just come back", free, func(e *Evidence) { e.SteadyFor = 499 * ms }, ActWait, "long enough"},
		{"challenger: no carrier", free, func(e *Evidence) { e.Carrier = false }, ActWait, "carrier"},
		{"challenger: not eligible", free, func(e *Evidence) { e.Eligible = false }, ActWait, "eligible"},
		{"challenger: claimed", free, func(e *Evidence) { e.Claimed = true }, ActWait, "claims"},
		{"challenger: claimed behind a packet filter", free, func(e *Evidence) { e.Claimed, e.Filtered = true, true }, ActWait, "port is closed"},
		{"challenger: frozen a moment ago", free, func(e *Evidence) { e.RunningFor = 199 * ms }, ActWait, "did not run"},
		{"challenger: quorum_loss hold", free, func(e *Evidence) { e.Disabled = true }, ActWait, "quorum_loss hold"},
		{"challenger: three voters", free, func(e *Evidence) { e.Pair = false }, ActWait, "two voters"},
		{"challenger: drained", free, func(e *Evidence) { e.Drained = true }, ActWait, "drained"},
		{"challenger: a packet filter, and no claim", free, func(e *Evidence) { e.Filtered = true }, ActAcquire, "silent"},
		{"challenger: a claim has just expired", free, func(e *Evidence) { e.ClaimExpiredFor = 699 * ms }, ActProbe, ""},
		{"challenger: a claim expired earlier", free, func(e *Evidence) { e.ClaimExpiredFor = 700 * ms }, ActAcquire, ""},

		{"ordered: the other is silent", ordered, func(*Evidence) {}, ActAcquire, "operator"},
		{"ordered: the other was just heard", ordered, func(e *Evidence) { e.Silence-- }, ActWait, "not been silent"},
		{"ordered: it has just exited", ordered, func(e *Evidence) { e.Silence, e.ProcessEnded = 0, true }, ActAcquire, ""},
		{"ordered: it abstains", ordered, func(e *Evidence) { e.Silence, e.Abstains = 0, true }, ActAcquire, ""},
		{"ordered: frozen a moment ago", ordered, func(e *Evidence) { e.RunningFor = 199 * ms }, ActWait, "did not run"},
		{"ordered: not eligible", ordered, func(e *Evidence) { e.Eligible = false }, ActWait, "eligible"},
		{"ordered: drained", ordered, func(e *Evidence) { e.Drained = true }, ActWait, "drained"},
		{"ordered: no carrier", ordered, func(e *Evidence) { e.Carrier = false }, ActWait, "carrier"},
		{"ordered: a learner may vote", ordered, func(e *Evidence) { e.Learner = true }, ActWait, "third node"},
		{"ordered: it holds despite claims", keptOnOrder, func(*Evidence) {}, ActKeep, "operator"},
		{"ordered: a harmless learner", keptOnOrder, func(e *Evidence) { e.Learner, e.Disabled = true, false }, ActKeep, ""},

		{"promised: nobody has the address", abstaining, func(*Evidence) {}, ActAcquire, "promised"},
		{"promised: no gateway", abstaining, func(e *Evidence) { e.Answers = false }, ActWait, ""},
		{"promised: drained", abstaining, func(e *Evidence) { e.Drained = true }, ActWait, "drained"},
		{"promised: no carrier", abstaining, func(e *Evidence) { e.Carrier = false }, ActWait, "carrier"},

		{"no evidence: the other has not reported", free, func(e *Evidence) { old(e); e.Silence-- }, ActWait, "not been silent for 3s"},
		{"no evidence: asking then", free, func(e *Evidence) { old(e); e.Free = false }, ActProbe, ""},
		{"no evidence: later", free, old, ActAcquire, ""},
		{"no evidence: second in rank", free, func(e *Evidence) { old(e); e.Outranks = true }, ActWait, "4s"},
		{"no evidence: resuming", free, func(e *Evidence) { old(e); e.Outranks, e.Resumes = true, true }, ActWait, "4s"},
		{"no evidence: nobody is asked", free, func(e *Evidence) { e.NotRequired = true }, ActWait, "3s"},
		{"no evidence: nobody is asked, later", free, func(e *Evidence) { e.Gateway, e.Silence = Gateway{NotRequired: true}, 3*time.Second }, ActAcquire, ""},

		{"killed: its guard has spoken", ended, func(e *Evidence) { e.AddressFree = true }, ActAcquire, "ended"},
		{"killed: its guard has spoken, but this node is drained", ended, func(e *Evidence) { e.AddressFree, e.Eligible = true, false }, ActWait, "eligible"},
		{"killed with its guard: its lease stands", ended, func(e *Evidence) { e.MayHaveLease, e.Free = true, true }, ActWait, "end of its lease"},
		{"killed with its guard: later", ended, func(*Evidence) {}, ActProbe, "asking"},
		{"killed with its guard: nobody has it", ended, func(e *Evidence) { e.Free = true }, ActAcquire, "ended"},
		{"the port is closed by a packet filter", ended, func(e *Evidence) { e.Claimed = true }, ActWait, "port is closed"},
		{"killed long ago, and its port refuses", oldExit, func(e *Evidence) { e.Refuses = true }, ActAcquire, "ended"},
		{"killed long ago, and no gateway", ended, func(e *Evidence) { e.AddressFree, e.ProcessEndedAge, e.Silence = true, 20*time.Second, 20*time.Second }, ActWait, "no answer of the gateway"},
		{"killed long ago, and there is no router", ended, func(e *Evidence) { e.AddressFree, e.ProcessEndedAge, e.NoRouter = true, time.Hour, true }, ActAcquire, "ended"},

		{"lease: it would go on", kept, func(e *Evidence) { e.Holds, e.Silence = HoldsQuorum, 0 }, ActKeep, "lease"},
		{"lease: it would not, without a gateway", kept, func(e *Evidence) { e.Holds, e.Answers = HoldsQuorum, false }, ActRelease, "gateway"},
		{"lease: it would, while the other hears it", kept, func(e *Evidence) { e.Holds, e.Answers, e.HearsUs, e.HearsUsAge = HoldsQuorum, false, true, 499*ms }, ActKeep, "lease"},
		{"lease: it would, when the other has ended", kept, func(e *Evidence) { e.Holds, e.Answers, e.ProcessEnded = HoldsQuorum, false, true }, ActKeep, "lease"},
		{"lease: nor when another claims", kept, func(e *Evidence) { e.Holds, e.Claimed = HoldsQuorum, true }, ActRelease, "claims"},
		{"lease: not with quorum_loss hold", kept, func(e *Evidence) { e.Holds, e.Disabled = HoldsQuorum, true }, ActRelease, "quorum_loss hold"},
		{"lease: nor of three", kept, func(e *Evidence) { e.Holds, e.Pair = HoldsQuorum, false }, ActRelease, "two voters"},

		{"incumbent: the other is silent", kept, func(*Evidence) {}, ActKeep, "silent"},
		{"incumbent: the other is heard", kept, func(e *Evidence) { e.Silence = ms }, ActKeep, "heard by gossip"},
		{"incumbent: the other has ended", kept, func(e *Evidence) { e.Answers, e.ProcessEnded, e.ProcessEndedAge = false, true, 19*time.Second }, ActKeep, "ended"},
		{"incumbent: the other ended long ago", kept, func(e *Evidence) { e.Answers, e.ProcessEnded, e.ProcessEndedAge = false, true, 20*time.Second }, ActRelease, "gateway"},
		{"incumbent: no gateway", kept, func(e *Evidence) { e.Answers = false }, ActRelease, "gateway"},
		{"incumbent: the gateway has ceased to answer", kept, func(e *Evidence) { e.Age = 500 * ms }, ActRelease, "gateway"},
		{"incumbent: no carrier", kept, func(e *Evidence) { e.Carrier = false }, ActRelease, "carrier"},
		{"incumbent: drained", kept, func(e *Evidence) { e.Eligible = false }, ActRelease, "eligible"},
		{"incumbent: another leads", kept, func(e *Evidence) { e.Leader = true }, ActRelease, "leads"},
		{"incumbent: the other has a lease", kept, func(e *Evidence) { e.HasLease = true }, ActRelease, "lease"},
		{"incumbent: a claim by nobody known", kept, func(e *Evidence) { e.Claimed = true }, ActKeep, ""},
		{"incumbent: the other needs the vote", kept, func(e *Evidence) { e.NeedsVote = true }, ActRelease, "knows more"},
		{"incumbent: its answers are lost", kept, func(e *Evidence) { e.RepliesUnheard = true }, ActRelease, "does not hear"},
		{"incumbent: the prober has ended", kept, func(e *Evidence) { e.RepliesUnheard, e.ProcessEnded = true, true }, ActKeep, ""},

		{"conflict: incumbent and challenger", kept, func(e *Evidence) { e.Fallback, e.Outranks = rival(false, true), true }, ActKeep, ""},
		{"conflict: challenger and incumbent", kept, func(e *Evidence) { e.Holds, e.Fallback = HoldsChallenger, rival(true, true) }, ActRelease, "comes first"},
		{"conflict: the other has no gateway", kept, func(e *Evidence) { e.Holds, e.Fallback, e.Outranks = HoldsChallenger, rival(true, false), true }, ActKeep, ""},
		{"conflict: two challengers, first in rank", kept, func(e *Evidence) { e.Holds, e.Fallback = HoldsChallenger, rival(false, true) }, ActKeep, ""},
		{"conflict: two challengers, second in rank", kept, func(e *Evidence) { e.Holds, e.Fallback, e.Outranks = HoldsChallenger, rival(false, true), true }, ActRelease, ""},
		{"conflict: the first in rank sees the other's claim", first, func(e *Evidence) { e.Claimed = true }, ActKeep, ""},
		{"conflict: the first in rank sees its probes", first, func(e *Evidence) { e.RepliesUnheard = true }, ActKeep, ""},
		{"conflict: its gateway never answered", first, func(e *Evidence) { e.Answers, e.HearsUs = false, true }, ActRelease, "first"},
		{"conflict: its gateway fell silent", first, func(e *Evidence) { e.Age, e.HearsUs = 500*ms, true }, ActRelease, "first"},
		{"conflict: it needs no gateway", first, func(e *Evidence) { e.Gateway = Gateway{NotRequired: true} }, ActKeep, ""},
		{"conflict: only ARP passes, challenger", kept, func(e *Evidence) { e.Holds, e.Claimed = HoldsChallenger, true }, ActRelease, "claims"},
	} {
		e := c.from
		c.do(&e)
		if got := DecideFallback(e, 200*ms); got.Act != c.want || !strings.Contains(got.Why, c.why) {
			t.Errorf("%s: got %v, want %v and %q", c.name, got, c.want, c.why)
		}
	}
}

// Who holds without a quorum has lost its right before anybody takes the address,
// whatever the timing.
func TestFallbackRightEndsFirst(t *testing.T) {
	for _, hb := range []time.Duration{100 * ms, 200 * ms, 500 * ms, time.Second} {
		e := evidence()
		e.Holds, e.Age = HoldsIncumbent, 100*ms
		d := DecideFallback(e, hb)
		e.Holds, e.Age = HoldsNothing, 0
		for e.Silence = 0; DecideFallback(e, hb).Act != ActAcquire; e.Silence += ms {
		}
		if d.Act != ActKeep || e.Silence-100*ms-d.HoldTime < fallbackMargin {
			t.Errorf("heartbeat timeout %v: %v for %v, and taken after %v", hb, d.Act, d.HoldTime, e.Silence)
		}
		if p := DecideFallback(Evidence{Eligible: true, Carrier: true, RunningFor: hb, Gateway: e.Gateway, Pair: true, Path: "x", Silence: hb, HasReported: true}, hb); hb+probeCount*p.ProbeInterval > e.Silence {
			t.Errorf("heartbeat timeout %v: asking takes until %v, and the silence only %v", hb, hb+probeCount*p.ProbeInterval, e.Silence)
		}
	}
}

// Of two that hold and see each other exactly one keeps the address, whatever they
// are.
func TestFallbackHasOneWinner(t *testing.T) {
	for n := range 128 {
		bit := func(i int) bool { return n>>i&1 == 1 }
		side := func(gateway, incumbent, ordered, outranked bool) Evidence {
			e := Evidence{
				Holds: HoldsChallenger, Eligible: true, Carrier: true, Ordered: ordered, Answers: gateway,
				Pair: true, Outranks: outranked, HearsUs: true,
			}
			if incumbent {
				e.Holds = HoldsIncumbent
			}
			return e
		}
		report := func(e Evidence) *FallbackStatus {
			return &FallbackStatus{Since: t0, Gateway: e.SeesGateway(200 * ms), Incumbent: e.Holds == HoldsIncumbent}
		}
		a, b := side(bit(0), bit(1), bit(2), bit(6)), side(bit(3), bit(4), bit(5), !bit(6))
		a.Fallback, b.Fallback = report(b), report(a)
		x, y := DecideFallback(a, 200*ms).Act, DecideFallback(b, 200*ms).Act
		if (x == ActKeep) == (y == ActKeep) {
			t.Errorf("%+v: %v, and %+v: %v", a, x, b, y)
		}
	}
}

func TestAHolderYieldsOnlyToProbesThatAnnounceATakeover(t *testing.T) {
	const hb, firstAge = 200 * ms, 400 * ms
	for _, tt := range []struct {
		name    string
		peer    PeerEvidence
		lastAge time.Duration
		want    bool
	}{
		{"the peer has never answered", PeerEvidence{}, 0, true},
		{"it answered before the first probe", PeerEvidence{HearsUs: true, HearsUsAge: firstAge + ms}, 0, true},
		{"it has answered since", PeerEvidence{HearsUs: true, HearsUsAge: firstAge - ms}, 0, false},
		{"the probes have stopped", PeerEvidence{}, hb, false},
	} {
		if got := tt.peer.MissesReplies(firstAge, tt.lastAge, hb); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestAClaimAloneIsNotBlamedOnAClosedPort(t *testing.T) {
	for _, abstains := range []bool{false, true} {
		e := evidence()
		e.Claimed = true
		e.Abstains = abstains
		if got, want := DecideFallback(e, 200*ms).Why, "another machine claims the address"; got != want {
			t.Errorf("the other node abstains: %t: got %q, want %q", abstains, got, want)
		}
	}
}

var t0 = time.Unix(1_000_000, 0)
