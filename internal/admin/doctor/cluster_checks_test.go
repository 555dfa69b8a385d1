package doctor

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
)

// statusOnly is a cluster of which only the status is asked.
type statusOnly struct {
	Cluster
	status cluster.NodeStatus
}

func (s statusOnly) Status() cluster.NodeStatus { return s.status }

// Scripts rely on the last line, and a routed network can do nothing about its obstacle.
func TestAMoveObstacleIsANoteAndNoProblem(t *testing.T) {
	d := New(Config{Cluster: statusOnly{status: cluster.NodeStatus{Members: []cluster.MemberStatus{
		{Name: "pen1", Alive: true, Holding: true, MoveObstacle: "pen2: no shared segment"},
		{Name: "pen2", Alive: true, Self: true, MoveObstacle: "from its time as the holder"},
	}}}})
	var got strings.Builder
	d.moveObstacles().Write(&got)
	want := "note: a planned move away from pen1 would reset its connections: pen2: no shared segment\nnothing to mend: 0 checks\n"
	if got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}

// pathTo is a node that stalls after its first answer, behind a path that may drop large packets.
type pathTo struct {
	statusOnly
	stall time.Duration
	drops bool
	until time.Time
}

func (*pathTo) PingPacket(string) error { return nil }

func (p *pathTo) Query(ctx context.Context, _, what string) ([]byte, error) {
	switch {
	case p.until.IsZero():
		p.until = time.Now().Add(p.stall)
	case p.drops && what == askLarge:
		<-ctx.Done()
	default:
		wait.Sleep(ctx, time.Until(p.until))
	}
	return nil, ctx.Err()
}

func TestABusyNodeIsNoSmallMTU(t *testing.T) {
	for _, c := range []struct {
		path          pathTo
		lost, unknown bool
	}{
		{path: pathTo{drops: true}, lost: true},
		{path: pathTo{stall: 1100 * time.Millisecond}},
		{path: pathTo{stall: time.Minute}, unknown: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			found, err := New(Config{Cluster: &c.path}).probePath(t.Context(), &cluster.MemberStatus{Name: "pen2"})
			if strings.Contains(what(found), "large packets") != c.lost || (err != nil) != c.unknown {
				t.Errorf("stall %v: got %q, %v, want lost %v, unknown %v", c.path.stall, what(found), err, c.lost, c.unknown)
			}
		})
	}
}
