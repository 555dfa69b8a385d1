package state

import (
	"fmt"
	"testing"
)

func TestACommandForAnotherSeedChangesNothing(t *testing.T) {
	m := New()
	merged := Command{Ops: []Op{IfSeed{m.View().SeedSum()}, AppendACL{1, ACLEntry{Permit: true, Country: "se"}}, SetSeed{[]byte("file")}}}
	if r := m.Apply(merged); r.Err != nil {
		t.Fatal(r.Err)
	}
	// The same file, merged on another node at the same time.
	const released = "if the seed is 00000000: another file was read meanwhile"
	if r := m.Apply(merged); fmt.Sprint(r.Err) != released {
		t.Errorf("got the error %v, want %q", r.Err, released)
	}
	if got := len(m.View().ACL[1].Entries); got != 1 {
		t.Errorf("%d entries, want 1", got)
	}
	again := Command{Ops: []Op{IfSeed{m.View().SeedSum()}, SetSeed{[]byte("next")}}}
	if r := m.Apply(again); r.Err != nil {
		t.Error(r.Err)
	}
}
