package reload

import (
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

const twoServers = "listen 6379\nserver a 10.0.0.1:6379\nserver b 10.0.0.2:6379\n"

// verdicts gives the servers of the default service these reasons to be down; "" is a pass.
func (n *node) verdicts(reasons ...string) {
	for slot, reason := range reasons {
		op := state.SetServer{Index: slot, Fields: state.FieldDown}
		if reason != "" {
			op.Server.Down = state.Down{Since: 1, Reason: reason}
		}
		n.apply(op)
	}
}

func (n *node) health() state.Health { return n.machine.View().Service("").Health }

// applyDue runs the job that ends the wait, on a node that has checked the first two servers.
func (n *node) applyDue(text string) {
	n.t.Helper()
	lastCheck := func(_ string, slot int) (passed, known bool) { return slot < 2, slot < 2 }
	in := n.input(text)
	ops, err := in.DueDefaults(in.Plan.Mentioned, &in.Plan.Local, lastCheck)
	n.must(err)
	n.apply(ops...)
}

func TestAStoredServiceServesUntilACheckHasPassed(t *testing.T) {
	const site = twoServers + "health tcp\n"
	n := storedByPreviousRelease(t, site+"health_all_down serve")
	want := func(when string, want state.AllDown) {
		t.Helper()
		if got := n.health().AllDown; got != want {
			t.Errorf("%s: got health_all_down %d, want %d", when, got, want)
		}
	}
	n.applyDue(site)
	want("beside the previous release", state.AllDownServe)
	n.verdicts("refused", "refused")
	n.rise(site)
	n.reload(site + "timeout 9")
	n.applyDue(site)
	want("while all are down", state.AllDownServe)
	const grown = site + "server c 10.0.0.3:6379\n"
	n.reload(grown)
	n.reload(grown)
	n.applyDue(grown)
	want("beside a server that is not checked yet", state.AllDownServe)
	n.reload(site)

	n.verdicts("refused", "")
	n.applyDue(site + "health_all_down serve")
	want("with a line", state.AllDownServe)
	n.applyDue(site)
	n.verdicts("refused", "refused")
	n.reload(site)
	want("after one has passed", state.AllDownRefuse)

	n.apply(state.Set{Option: state.OptHealthAllDown, Value: state.Int(int(state.AllDownServe))})
	n.verdicts("", "")
	n.applyDue(site)
	want("after a command", state.AllDownServe)
}

func TestAStoredServiceGetsSinglePrimaryUnlessTwoPass(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	for second, want := range map[string]bool{"a replica": true, "": false} {
		n := storedByPreviousRelease(t, site+"no single_primary")
		n.verdicts("", second)
		n.reload(site)
		n.verdicts("", "refused")
		n.reload(site + "timeout 9")
		in := n.input(site)
		lacking := in.Plan.Mentioned.LackingSinglePrimary(in.View, &in.Plan.Local)
		if got := n.health().SinglePrimary; got != want || (len(lacking) == 0) != want {
			t.Errorf("beside %q: got single_primary %t and the undecided services %q", second, got, lacking)
		}
		in = n.input(site + "no single_primary")
		if lacking := in.Plan.Mentioned.LackingSinglePrimary(in.View, &in.Plan.Local); len(lacking) > 0 {
			t.Errorf("got the undecided services %q in spite of a line", lacking)
		}
		n.reload(site + "single_primary") // without NewLines, as at a start
		if !n.health().SinglePrimary {
			t.Errorf("beside %q: the line single_primary has no effect", second)
		}
	}
}

func TestSinglePrimaryWaitsWhereItMayStopASite(t *testing.T) {
	const site = twoServers + "health http /primary\n"
	inMaint := state.SetServer{Index: 1, Fields: state.FieldState, Server: state.Server{State: state.Maint}}
	for name, c := range map[string]struct {
		verdicts []string
		ops      []state.Op
		want     bool
	}{
		"all fail":           {[]string{"refused", "refused"}, nil, false},
		"a pooler in maint":  {[]string{"", ""}, []state.Op{inMaint}, false},
		"a replica in maint": {[]string{"", "status 503"}, []state.Op{inMaint}, true},
	} {
		n := storedByPreviousRelease(t, site+"no single_primary\nhealth_all_down serve")
		n.apply(c.ops...)
		n.verdicts(c.verdicts...)
		n.reload(site)
		if got := n.health().SinglePrimary; got != c.want {
			t.Errorf("%s: got single_primary %t, want %t", name, got, c.want)
		}
	}
}

func TestADeletedLineIsNoWithheldDefault(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	const lines = "no single_primary\nhealth_all_down serve"
	fresh := started(t, config.Local{DataDir: "data"}, site+lines)
	upgraded := storedByPreviousRelease(t, site+lines)
	upgraded.rise(site + lines)
	for name, n := range map[string]*node{"a new site": fresh, "an upgraded one": upgraded} {
		n.reload(site) // without LastLines, as at a start
		if got := n.health(); !got.SinglePrimary || got.AllDown != state.AllDownRefuse {
			t.Errorf("%s: got %+v, want both defaults", name, got)
		}
	}
}

func TestADeletedLineCountsBesideAWithheldDefault(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	const line = "health_all_down serve"
	n := storedByPreviousRelease(t, site+line+"\nno single_primary")
	n.rise(site + line)
	last := n.input(site + line).Plan.Mentioned
	in := n.input(site)
	in.LastLines = last
	ops, err := Ops(t.Context(), in)
	n.must(err)
	n.apply(ops...)
	if got := n.health(); got.SinglePrimary || got.AllDown != state.AllDownRefuse {
		t.Errorf("got %+v, want only single_primary withheld", got)
	}
}

func TestASavedFileOfThePreviousReleaseEndsNoWait(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	n := storedByPreviousRelease(t, site+"no single_primary\nhealth_all_down serve")
	n.verdicts("refused", "refused")
	for range 2 {
		n.reload(savedHead + site)
		if got := n.health(); got.SinglePrimary || got.AllDown != state.AllDownServe {
			t.Errorf("got %+v, want both defaults withheld", got)
		}
	}

	fresh := started(t, config.Local{DataDir: "data"}, savedHead+site)
	fresh.apply(state.Set{Option: state.OptHealthAllDown, Value: state.Int(int(state.AllDownServe))})
	fresh.reload(savedHead + site)
	if got := fresh.health().AllDown; got != state.AllDownRefuse {
		t.Errorf("got health_all_down %d after a command, want the saved refuse", got)
	}
}

func TestTheDefaultsWaitForACheckThatACommandHasAdded(t *testing.T) {
	const checked = twoServers + "health redis primary\n"
	for name, texts := range map[string][]string{
		"saved before the upgrade": {savedHead + checked},
		"added to the file later":  {twoServers, twoServers, checked, checked},
	} {
		n := storedByPreviousRelease(t, twoServers)
		n.apply(state.Set{Option: state.OptHealth, Value: state.Text("redis primary")})
		n.verdicts("refused", "refused")
		for _, text := range texts {
			n.reload(text)
		}
		if got := n.health(); got.SinglePrimary || got.AllDown != state.AllDownServe {
			t.Errorf("%s: got %+v, want both defaults withheld", name, got)
		}
	}

	n := storedByPreviousRelease(t, twoServers)
	n.reload(checked)
	if got := n.health(); !got.SinglePrimary || got.AllDown != state.AllDownRefuse {
		t.Errorf("a new check: got %+v, want both defaults", got)
	}
}

func TestSinglePrimaryWaitsWhileNoServerPasses(t *testing.T) {
	const site = twoServers + "health redis primary\nhealth_all_down refuse\n"
	n := storedByPreviousRelease(t, site+"no single_primary")
	n.verdicts("refused", "refused")
	n.reload(site)
	if n.health().SinglePrimary {
		t.Error("got single_primary, although both servers may be poolers")
	}
}

func TestALineOfAnotherNodeIsNoWithheldDefault(t *testing.T) {
	const site = twoServers + "health tcp\n"
	n := started(t, config.Local{Cluster: "shop"}, site)
	n.reload(site + "health_all_down serve")
	n.applyDue(site)
	if got := n.health().AllDown; got != state.AllDownServe {
		t.Errorf("got health_all_down %d, want serve", got)
	}
}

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
