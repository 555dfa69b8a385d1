package holder

import (
	"fmt"
	"testing"
	"time"
)

// TestRole has every event in every state: where it leads, and what is told then.
func TestRole(t *testing.T) {
	events := []Event{SettingsKnown, BecameEligible, BecameIneligible, TermBegan, AddressesUp, TermEnding, TermEnded, Stop}
	for _, c := range []struct {
		state State
		word  string
		next  []State // by event
	}{
		//                   settings  able     unable   began    up       ending   ended    stop
		{Joining, "", []State{Idle, Joining, Joining, Joining, Joining, Joining, Joining, Joining}},
		{Idle, "", []State{Idle, Standby, Fault, Acquiring, Idle, Idle, Idle, Idle}},
		{Standby, "standby", []State{Standby, Standby, Fault, Acquiring, Standby, Standby, Standby, Standby}},
		{Fault, "fault", []State{Fault, Standby, Fault, Acquiring, Fault, Fault, Fault, Standby}},
		{Acquiring, "holder", []State{Acquiring, Acquiring, Acquiring, Acquiring, Holding, Leaving, Idle, Acquiring}},
		{Holding, "holder", []State{Holding, Holding, Holding, Holding, Holding, Leaving, Idle, Holding}},
		{Leaving, "", []State{Leaving, Leaving, Leaving, Leaving, Leaving, Leaving, Idle, Leaving}},
	} {
		if got := c.state.String(); got != c.word {
			t.Errorf("state %d is called %q, want %q", c.state, got, c.word)
		}
		for i, e := range events {
			if got := (Role{State: c.state}).Next(e, 1, time.Now()).State; got != c.next[i] {
				t.Errorf("state %d, event %d: state %d, want %d", c.state, e, got, c.next[i])
			}
		}
	}
}

// TestRoleOfATerm follows a node from its start to its end.
func TestRoleOfATerm(t *testing.T) {
	began := time.Unix(100, 0)
	k := RoleKeeper{}
	var reported []string
	k.OnChange = func(_, now Role) { reported = append(reported, fmt.Sprintf("%s %d", now, now.Term)) }
	r := Role{}
	for _, step := range []struct {
		e     Event
		term  uint64
		holds bool
		end   bool // the process is about to end
	}{
		{SettingsKnown, 0, false, false},
		{BecameIneligible, 0, false, false},
		{BecameEligible, 0, false, false},
		{TermBegan, 3, true, false},
		{AddressesUp, 3, true, false},
		{Stop, 0, true, true},
		{TermEnding, 4, false, true},
		{TermEnded, 4, false, true},
		{BecameIneligible, 0, false, true}, // no fault: it ends
	} {
		r = r.Next(step.e, step.term, began)
		k.Handle(step.e, step.term)
		if r.Holds() != step.holds || r.Stopping != step.end || r.Holds() && !r.Since.Equal(began) {
			t.Errorf("after event %d: %+v", step.e, r)
		}
	}
	if r.State != Standby || r.Term != 4 || !r.Since.IsZero() {
		t.Errorf("at the end: %+v", r)
	}
	if got, want := fmt.Sprint(reported), "[ 0 fault 0 standby 0 holder 3 holder 3 holder 3  4  4 standby 4]"; got != want {
		t.Errorf("reported %s, want %s", got, want)
	}
}

// A grant comes and goes in any state, and changes nothing else of the role.
func TestAGrantChangesOnlyTheRight(t *testing.T) {
	for s := Joining; s <= Leaving; s++ {
		leased := Role{State: s, Term: 3, Since: time.Unix(100, 0)}
		granted := leased
		granted.Fallback = true
		if got := leased.Next(GrantBegan, 4, time.Now()); got != granted {
			t.Errorf("state %d, a grant begins: %#v, want %#v", s, got, granted)
		}
		if got := granted.Next(GrantEnded, 4, time.Now()); got != leased {
			t.Errorf("state %d, the grant ends: %#v, want %#v", s, got, leased)
		}
	}
}

// A challenger has its grant before its term begins.
func TestOnlyGrantEndedEndsFallback(t *testing.T) {
	r := Role{State: Standby}
	for _, e := range []Event{GrantBegan, TermBegan, AddressesUp, BecameIneligible, Stop, TermEnding, TermEnded} {
		if r = r.Next(e, 7, time.Now()); !r.Fallback {
			t.Fatalf("after event %d: %#v, want fallback", e, r)
		}
	}
}

// The reason is an argument of `notify`, which runs once for each change of the role.
func TestARoleHasAReasonOnlyInFault(t *testing.T) {
	var k RoleKeeper
	for _, step := range []struct {
		name   string
		change func()
		want   string
	}{
		{"ineligible without the settings", func() { k.Ineligible("no settings") }, ""},
		{"the settings are known", func() { k.Handle(SettingsKnown, 0) }, ""},
		{"a fault", func() { k.Ineligible("no carrier") }, "no carrier"},
		{"another fault", func() { k.Ineligible("check down") }, "no carrier"},
		{"a term begins", func() { k.Handle(TermBegan, 3) }, ""},
		{"a holder with a fault", func() { k.Ineligible("check down") }, ""},
	} {
		step.change()
		if got := k.Role().Reason; got != step.want {
			t.Errorf("%s: got %q, want %q", step.name, got, step.want)
		}
	}
}

// The last word to `notify` must not be "holder".
func TestAStoppingNodeDoesNotBeginToAnnounce(t *testing.T) {
	stopping := Role{State: Standby, Stopping: true}
	if got := stopping.Next(RoutesUp, 0, time.Now()); got != stopping {
		t.Errorf("got %#v, want %#v", got, stopping)
	}
}
