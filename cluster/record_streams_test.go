package cluster

import (
	"errors"
	"io"
	"maps"
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

func TestRecordStreamsReachAllButWitnesses(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		c.peers[3].Witness = true
		c.form()
		a, b, other := c.nodes[0], parseID(c.nodes[1].ID()), parseID(c.nodes[2].ID())
		if got, want := a.RecordPeers(), (map[ID]error{b: nil, other: nil}); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		out, err := a.DialRecords(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		go func() { io.WriteString(out, "records"); out.Close() }()
		from, in, err := c.nodes[1].AcceptRecords(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(in); string(got) != "records" || from.String() != a.ID() {
			t.Errorf("got %q from %s, want records from %s", got, from, a.ID())
		}
		in.Close()
		c.kill(1)
		await(t, "the node to count as dead", 5*time.Second, func() bool { return errors.Is(a.RecordPeers()[b], ErrNotAlive) })
	})
}
