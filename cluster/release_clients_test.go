package cluster

import (
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/transport"
	"pen/state"
	"pen/test/lib/racedetector"
)

func visitOf(i int) state.Command {
	return state.Command{Time: 7, Ops: []state.Op{state.Visits{Clients: []state.Visit{{Client: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), Server: i}}}}}
}

// TestUnsavedClientsAreTakenOnce: the latest word counts, for ten seconds, and clients only.
func TestUnsavedClientsAreTakenOnce(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		said := &testLog{}
		u := unreplicatedClients{log: slog.New(slog.NewTextHandler(said, nil))}
		bytes := func(c state.Command) []byte {
			b, err := c.Append(nil)
			must(t, err)
			return b
		}
		u.receive(transport.Hello{}, bytes(visitOf(1)))
		u.receive(transport.Hello{}, bytes(visitOf(2)))
		u.receive(transport.Hello{}, nil) // of a node that has nothing to say
		if got := u.consume(); !reflect.DeepEqual(got, visitOf(2)) {
			t.Errorf("taken %v, want the latest", got)
		}
		if got := u.consume(); len(got.Ops) > 0 {
			t.Errorf("taken again: %v", got)
		}
		u.receive(transport.Hello{}, bytes(visitOf(1)))
		time.Sleep(maxUnreplicatedAge + 1)
		if got := u.consume(); len(got.Ops) > 0 {
			t.Errorf("taken after %v: %v", maxUnreplicatedAge, got)
		}
		for _, b := range [][]byte{[]byte("?"), make([]byte, maxUnreplicatedBytes+1), bytes(state.Command{Ops: []state.Op{state.ClearACL{}}})} {
			u.receive(transport.Hello{}, b)
			if got := u.consume(); len(got.Ops) > 0 {
				t.Errorf("taken %v of %d bytes", got, len(b))
			}
		}
		if n := strings.Count(said.String(), "invalid list of clients"); n != 3 {
			t.Errorf("%d warnings, want 3:\n%s", n, said)
		}
	})
}

// A release message that is too long would delay the next holder, which discards its clients anyway.
func TestAReleaseCarriesOnlyAListOfClientsThatFits(t *testing.T) {
	for batches, want := range map[int]bool{16: true, 256: false} {
		visits := slices.Repeat(visitOf(1).Ops[0].(state.Visits).Clients, 1024)
		command := state.Command{Ops: slices.Repeat([]state.Op{state.Visits{Clients: visits}}, batches)}
		u := unreplicatedClients{own: func() state.Command { return command }, log: quiet()}
		if got := u.encode() != nil; got != want {
			t.Errorf("%d clients are sent: got %t, want %t", batches*len(visits), got, want)
		}
	}
}
