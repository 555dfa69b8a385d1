package succession

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"pen/cluster/internal/election"
	"pen/test/lib/racedetector"
	"pen/test/lib/tier"
)

// fewFaults bounds the worlds that also get a cut link or a flaw, or run under the race detector.
const fewFaults = 4

// worlds yields each cluster in which node 0 can lead, with its number of faults.
func worlds() iter.Seq2[world, int] {
	all, faultsOf := machines(), []int{}
	for _, m := range all {
		faultsOf = append(faultsOf, len(m.faults()))
	}
	return func(yield func(world, int) bool) {
		for i := range len(all) * len(all) * len(all) {
			a, b, c := i%len(all), i/len(all)%len(all), i/len(all)/len(all)
			faults, cuts := faultsOf[a]+faultsOf[b]+faultsOf[c], [][2]int{{}, {0, 1}, {0, 2}, {1, 2}}
			flawed := cmp.Or(all[a].flaw, all[b].flaw, all[c].flaw) != ""
			if all[a].dead || all[b].dead && all[c].dead || faults > fewFaults && (flawed || racedetector.Enabled) {
				continue
			}
			if faults > fewFaults || all[b].dead || all[c].dead {
				cuts = cuts[:1]
			}
			for _, cut := range cuts {
				for _, w := range []world{{holding: true}, {}, {lastHolder: 1}, {lastHolder: 2}} {
					w.nodes, w.cut = [3]machine{all[a], all[b], all[c]}, cut
					if possible := !w.nodes[w.lastHolder].witness && (!w.holding || all[a].addresses > 0); possible && !yield(w, faults) {
						return
					}
				}
			}
		}
	}
}

// isPredictable reports whether the nodes' reports show what the holder does when it is asked to
// transfer, or is drained.
func isPredictable(w world) bool {
	predicted, actual := HeldBy("0", []Node{w.node(0), w.node(1), w.node(2)}), w.situation()
	for _, id := range ids[1:] {
		if (predicted.Accepts(id, false) == nil) != (actual.Accepts(id, false) == nil) {
			return false
		}
	}
	actual.Self.Drained = true
	if d := actual.Decide(); d.Action == Transfer {
		return predicted.CouldSucceed(d.To)
	}
	return !slices.ContainsFunc(ids[1:], predicted.CouldSucceed)
}

// outcome lets w settle, and judges the result.
func outcome(w world) string {
	held := w.holding
	if held && !isPredictable(w) {
		return "wrong: prediction and decision differ"
	}
	if !w.settle() {
		return "wrong: the leadership circles"
	}
	served, result := 0, "nobody could serve"
	holder := w.nodes[w.leader]
	if w.holding && holder.flaw != Unserving {
		served, result = holder.addresses, "the best node serves"
	}
	for i, m := range w.nodes {
		unrelieved := held && !w.holding && i == w.lastHolder
		switch {
		case served > 0 && m.addresses == served && w.hears(w.leader, i) && relieves(m, holder):
			return "wrong: a fitter node could hold as much"
		case m.addresses <= served, m.flaw == Unserving, m.drained && !unrelieved, m.refused && i != w.lastHolder:
		case m.badDisk, served > 0 && m.flaw == DiskFailed:
			// "A cluster node whose disk has failed for two seconds is not eligible"
			result = "exception: the better node has a failed disk"
		case served > 0 && !w.hears(w.leader, i):
			// "An impaired holder that still serves some clients compares itself only with the nodes that it hears."
			result = "exception: the holder does not hear the better node"
		case served > 0 && m.impaired && w.situation().Accepts(ids[i], false) == nil:
			// A node that may serve no client "gets the addresses from a holder that serves some only by `cluster transfer NODE`".
			result = "the operator can move them to an impaired node that holds more"
		case served > 0:
			return "wrong: another node could hold more"
		case !w.hears(w.leader, i) && w.nodes[3-i-w.leader].badDisk:
			// As above: the third node is not eligible.
			result = "exception: a detour would need a node with a failed disk"
		default:
			return "wrong: no node serves"
		}
	}
	return result
}

// relieves reports whether the holder has a reason to move to m. A failed disk hides its other faults,
// and is no reason to give up a service.
func relieves(m, holder machine) bool {
	m.badDisk, holder.badDisk = m.fitness().Cause == DiskFailed, holder.fitness().Cause == DiskFailed
	if m.impaired || m.drained || m.badDisk || m.refused || m.flaw == Unserving || holder.badDisk && m.flaw == ServiceFailed {
		return false
	}
	return holder.impaired || holder.flaw == ServiceFailed && m.flaw != ServiceFailed || holder.drained && (m.flaw == "" || m.flaw == holder.flaw)
}

func TestEverySituation(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	type tally struct {
		count, faults int
		simplest      world
	}
	outcomes := map[string]*tally{}
	for w, faults := range worlds() {
		name := outcome(w)
		o := outcomes[name]
		if o == nil {
			o = &tally{faults: faults, simplest: w}
			outcomes[name] = o
		}
		if o.count++; faults < o.faults {
			o.faults, o.simplest = faults, w
		}
	}
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%s: %d, such as %v", name, outcomes[name].count, &outcomes[name].simplest)
		if strings.HasPrefix(name, "wrong") {
			t.Fail()
		}
	}
}

func failServices(s *Situation, counts ...int) {
	for i, f := range []*Fitness{&s.Self.Fitness, &s.Others[0].Fitness, &s.Others[1].Fitness} {
		f.Cause, f.ServiceFaults = ServiceFailed, counts[i]
	}
}

// Flap damping prevents moves, and this is none.
func TestTheLastHolderIsNotContested(t *testing.T) {
	for last, want := range []bool{false, true} {
		w := world{lastHolder: last}
		if got := w.situation().Claim().Contested; got != want {
			t.Errorf("last holder %d: contested %t, want %t", last, got, want)
		}
	}
}

func TestDetailsOfADecision(t *testing.T) {
	one := election.Capacity{Addresses: 1}
	for _, c := range []struct {
		name   string
		change func(*Situation)
		want   Decision
	}{
		{"all is well", func(*Situation) {}, Decision{Action: Hold}},
		{"preemption", func(s *Situation) { s.PreemptionDue = true }, Decision{Action: Transfer, To: "1", Instead: "1", Why: "another has a better priority"}},
		{"unlisted", func(s *Situation) { s.Self.Unlisted = true }, Decision{Action: Transfer, To: "1", Instead: "1", Why: "not listed any more"}},
		{"a gain", func(s *Situation) { s.Self.Capacity = one }, Decision{Action: Transfer, To: "1", Instead: "1", Gain: true}},
		{"a gain in the cooldown", func(s *Situation) { s.Self.Capacity, s.InCooldown = one, true }, Decision{Action: Hold}},
		{"a backoff", func(s *Situation) { s.Self.Drained, s.Others[0].InBackoff = true, true }, Decision{Action: Transfer, To: "1", Instead: "2", Why: "drained", Urgent: true}},
		{"a minor fault", func(s *Situation) { s.Self.Cause = Minor }, Decision{Action: Hold}},
		{"a minor fault before the term", func(s *Situation) { s.Self.Cause, s.Self.Holding = Minor, false }, Decision{Action: Transfer, To: "1", Instead: "1", Urgent: true}},
		{"a service fails everywhere", func(s *Situation) { failServices(s, 1, 1, 1) }, Decision{Action: Wait}},
		{"fewer fail elsewhere", func(s *Situation) { failServices(s, 2, 2, 1) }, Decision{Action: Transfer, To: "2", Instead: "2", Urgent: true}},
		{"no successor", func(s *Situation) { s.Self.Drained, s.Others = true, nil }, Decision{Action: Wait}},
	} {
		w := world{nodes: [3]machine{{addresses: 2}, {addresses: 2}, {addresses: 2}}, holding: true}
		s := w.situation()
		if c.change(&s); s.Decide() != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, s.Decide(), c.want)
		}
	}
}

func TestBestAvoidsAServiceFaultThatIsNoCauseYet(t *testing.T) {
	all := election.Capacity{All: true}
	s := Situation{
		Self: Leader{Fitness: Fitness{Capacity: all, Cause: Degraded, ServiceFaults: 1}, Holding: true},
		Others: []Node{
			{ID: "expired", Capacity: all, ServiceFaults: 1, Voter: true, Alive: true},
			{ID: "valid", Capacity: all, Voter: true, Alive: true, Lagging: true},
		},
	}
	if got := s.Decide().To; got != "valid" {
		t.Errorf("got successor %q, want the one with a valid certificate", got)
	}
}
