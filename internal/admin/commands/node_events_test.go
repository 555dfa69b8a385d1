package commands

import (
	"slices"
	"testing"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/proxy"
)

func TestEventsOfNodes(t *testing.T) {
	var w nodeWatch
	s := three()
	self, other := s.self(), &s.Members[2]
	for i := range s.Members {
		s.Members[i].AliveSince = s.Now
	}
	s.Address.Held = true
	s.Address.Since = new(s.Now)
	retake := func() { s.Address.Since = new(s.Address.Since.Add(time.Minute)) }
	comeBack := func() {
		other.Alive = true
		other.AliveSince = other.AliveSince.Add(time.Minute)
	}
	for _, step := range []struct {
		name   string
		change func()
		want   []string
	}{
		{"the first look", func() {}, nil},
		{"silence", func() { other.Alive = false }, []string{"pen3 does not respond"}},
		{"a return", comeBack, []string{"pen3 is back"}},
		{"a restart between two looks", comeBack, []string{"pen3 is back"}},
		{"an exit", func() { other.Alive, other.Exited = false, true }, []string{"pen3 is gone: its process has ended"}},
		{"a lost lease", retake, []string{self.Name + " holds the addresses again after an interruption"}},
		{"a move and back", func() { retake(); s.moves = append(s.moves, cluster.Move{Term: 99}) }, nil},
	} {
		step.change()
		w.note(s)
		w.note(s)
		if got := texts(slices.Concat(w.others.list(), w.own.list())); !slices.Equal(got, step.want) {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
		w.others.last, w.own.last = nil, nil
	}
}

func TestANodeThatFallsSilentBeforeTheFirstLookIsRecorded(t *testing.T) {
	s := three()
	other := &s.Members[2]
	other.Alive = false
	for heard, want := range map[time.Time]int{s.Now: 1, {}: 0} {
		other.Heard = heard
		var w nodeWatch
		w.noteOthers(s)
		w.noteOthers(s)
		if got := w.others.list(); len(got) != want {
			t.Errorf("last heard %v: got %v, want %d events", heard, got, want)
		}
	}
}

func TestANodeCountsFromItsFirstReport(t *testing.T) {
	for _, fallsSilent := range []bool{false, true} {
		var w nodeWatch
		s := three()
		other := &s.Members[2]
		other.AliveSince = time.Time{}
		w.noteOthers(s)
		other.Heard = s.Now
		other.AliveSince = s.Now
		other.Alive = !fallsSilent
		w.noteOthers(s)
		if got := w.others.list(); (len(got) > 0) != fallsSilent {
			t.Errorf("silent: %t: got %v, want an event only for the silence", fallsSilent, got)
		}
	}
}

func TestRepeatedInterruptionsAreOneEventAndAProblem(t *testing.T) {
	var w nodeWatch
	s := three()
	s.Address.Held = true
	retakeAfter := func(d time.Duration) {
		s.Now = s.Now.Add(d)
		s.Address.Since = new(s.Now)
		w.note(s)
	}
	retakeAfter(0)
	for i := 1; i <= 10; i++ {
		retakeAfter(6 * time.Second)
		if got, want := len(w.problems(s)) > 0, i >= minInterruptions; got != want {
			t.Errorf("after %d interruptions, a problem: got %t, want %t", i, got, want)
		}
	}
	retakeAfter(seriesGap)
	if got := w.problems(s); len(got) > 0 {
		t.Errorf("a single later interruption is a problem: %v", got)
	}
	resumed := s.self().Name + " holds the addresses again after an interruption"
	if got, want := texts(w.own.list()), []string{resumed + " (10 in a row)", resumed}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAStandbyTakesTheReasonOfAFailureFromTheHolder(t *testing.T) {
	var holder, standby serverEvents
	now := time.Now()
	for _, number := range []int{0, 1} {
		standby.note(&proxy.ServerTransition{Service: "web", Server: number, Number: number, Address: "a", Down: true}, now)
	}
	standby.note(&proxy.ServerTransition{Service: "web", Address: "a"}, now)
	holder.note(&proxy.ServerTransition{Service: "web", Address: "a", Down: true, Reason: "connection refused"}, now.Add(-time.Second))
	standby.explain(holder.failures(true))
	standby.explain(holder.failures(true))
	want := []string{"web: server 0 (a) is down: connection refused", "web: server 1 (a) is down", "web: server 0 (a) is up"}
	if got := texts(standby.list()); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAFlappingServerLeavesPlacesToMoves(t *testing.T) {
	all := []facts.Event{{Kind: facts.EventMove}}
	for range 200 {
		all = append(all, facts.Event{Kind: facts.EventServer})
	}
	if got := facts.LatestEvents(all, 100); len(got) != 100 || got[0].Kind != facts.EventMove {
		t.Errorf("got %d events from a %s, want 100 from the move", len(got), got[0].Kind)
	}
	if got := facts.LatestEvents(all, 1); got[0].Kind != facts.EventServer {
		t.Errorf("the last event is a %s, want the server's", got[0].Kind)
	}
}
