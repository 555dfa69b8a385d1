package acl

import (
	"fmt"
	"net/netip"
	"testing"

	"pen/state"
)

func TestEachClientCountsForTheEntryThatDecides(t *testing.T) {
	m, office := state.New(), state.List{Name: "office"}
	lists := listsAfter(t, m, nil,
		state.AppendNamedACL{Name: "office", Entry: entryFor(false, "10.1.0.0/16")},
		state.AppendNamedACL{Name: "office", Entry: entryFor(true, "10.0.0.0/8")})
	wantHits := func(which state.List, want string) {
		t.Helper()
		if got := fmt.Sprint(lists.Hits(which)); got != want {
			t.Errorf("hits of list %v: got %s, want %s", which, got, want)
		}
	}
	wantHits(office, "[0 0] 0")
	for client, want := range map[string]bool{"10.1.0.1": false, "10.2.0.1": true, "10.3.0.1": true, "11.0.0.1": false} {
		if got := lists.Admit(office, netip.MustParseAddr(client)); got != want {
			t.Errorf("%s is admitted: got %t, want %t", client, got, want)
		}
	}
	wantHits(office, "[1 2] 1")

	lists = listsAfter(t, m, lists, state.AppendNamedACL{Name: "office", Entry: entryFor(true, "11.0.0.0/8")})
	wantHits(office, "[1 2 0] 1")
	lists = listsAfter(t, m, lists, state.RemoveNamedACL{Name: "office"})
	wantHits(office, "[] 0")
}
