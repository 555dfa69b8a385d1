package doctor

import (
	"strings"
	"testing"

	"pen/cluster"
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
