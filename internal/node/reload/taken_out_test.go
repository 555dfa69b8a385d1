package reload

import (
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

func TestANewServiceGetsNoServerThatIsKeptOut(t *testing.T) {
	maint := state.SetServer{Index: 1, Fields: state.FieldState, Server: state.Server{State: state.Maint}}
	down := func(reason string) state.Op {
		return state.SetServer{Index: 1, Fields: state.FieldDown, Server: state.Server{Down: state.Down{Since: 1, Reason: reason}}}
	}
	const renamed = "service db\n" + twoServers
	for _, c := range []struct {
		op         state.Op
		text, want string
	}{
		{maint, renamed, "is in maint"},
		{down(health.ErrMaybeSecondPrimary.Error()), renamed, "is excluded"},
		{down("refused"), renamed, ""},
		{maint, twoServers + "timeout 9", ""},
		{maint, strings.TrimSpace(renamed) + " state maint", ""},
	} {
		n := started(t, config.Local{DataDir: "data"}, twoServers)
		n.apply(c.op)
		before := n.machine.View()
		n.reload(c.text)
		if err := CheckNewServices(before, n.machine.View()); (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v, then %q: got %v, want %q", c.op, c.text, err, c.want)
		}
	}
}

func TestGoingBackKeepsServersOut(t *testing.T) {
	n := started(t, config.Local{DataDir: "data"}, twoServers)
	earlier := n.machine.View()
	n.apply(state.SetServer{Index: 1, Fields: state.FieldState | state.FieldWeight, Server: state.Server{State: state.Maint, Weight: 9}})
	kept, err := GoingBack(earlier, n.machine.View())
	n.must(err)
	if servers := kept.Service("").Servers; servers[0].State != state.Ready || servers[1].State != state.Maint || servers[1].Weight != 0 {
		t.Errorf("got %+v, want the earlier settings with only the second server in maint", servers)
	}
}
