package commands

import (
	"slices"
	"testing"
	"time"

	"pen/cluster"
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
