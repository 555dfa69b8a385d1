package reload

import (
	"testing"

	"pen/internal/config"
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

// lacking returns the keywords of the defaults that the services lack beside that text, each with its harm.
func (n *node) lacking(text string) map[string]string {
	in, all := n.input(text), map[string]string{}
	for _, set := range in.Plan.Mentioned.LackingHealthDefaults(in.View, &in.Plan.Local) {
		all[set.Option.String()] = in.HarmOf(set)
	}
	return all
}

// reverted returns the health settings after a revert to that text.
func (n *node) reverted(text string) state.Health {
	n.t.Helper()
	in := n.input(text)
	want, err := in.Plan.View.Preview(state.Command{Ops: in.KeepWithheld(in.Plan.View, in.Plan.Mentioned, &in.Plan.Local)})
	n.must(err)
	return want.Service("").Health
}

func TestAWithheldDefaultIsAnOrdinaryDifference(t *testing.T) {
	const site = twoServers + "health tcp\n"
	for _, levels := range [][2]state.Level{{state.ReplayLevel, noMark}, {state.ReplayLevel, someDefaults}, {state.BaseLevel, someDefaults}} {
		mark := levels[1]
		n := stored(t, levels[0], mark, site+"health_all_down serve")
		n.verdicts("refused", "refused")
		n.migrate(site)
		n.reload(site + "server c 10.0.0.3:6379\n")
		n.reload(site)
		seed, err := LastFileSettings(n.machine.View())
		n.must(err)
		got := config.Differences(seed, n.machine.View())
		if len(got) != 2 || got[0].Line != "health_all_down refuse" || got[1].Line != "health_all_down serve" {
			t.Errorf("mark %d: got the differences %v, want refuse in the file and serve in force", mark, got)
		}
		if got, want := n.lacking(site)["health_all_down"], "all its servers fail their checks"; got != want {
			t.Errorf("mark %d: got the harm %q, want %q", mark, got, want)
		}
		if got := n.reverted(site).AllDown; got != state.AllDownServe {
			t.Errorf("mark %d: a revert gives health_all_down %d while all are down, want serve", mark, got)
		}

		n.verdicts("refused", "")
		if harm, isLacking := n.lacking(site)["health_all_down"]; !isLacking || harm != "" {
			t.Errorf("mark %d: got %t and the harm %q after a pass, want a lacking default without harm", mark, isLacking, harm)
		}
		if got := n.reverted(site).AllDown; got != state.AllDownRefuse {
			t.Errorf("mark %d: a revert gives health_all_down %d after a pass, want refuse", mark, got)
		}
	}
}

func TestARevertWithholdsOnlyWhatNoLineOrNewCheckAsksFor(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	n := storedByEarlierRelease(t, site+"no single_primary")
	n.migrate(site)
	for text, want := range map[string]bool{
		site:                                false,
		site + "single_primary":             true,
		twoServers + "health http /primary": true,
	} {
		if got := n.reverted(text).SinglePrimary; got != want {
			t.Errorf("%q: got single_primary %t, want %t", text, got, want)
		}
	}

	n = started(t, config.Local{DataDir: "data"}, twoServers+"health tcp")
	if !n.reverted(site).SinglePrimary {
		t.Error("two servers that pass another check withhold single_primary")
	}
}

func TestAStoredServiceGetsSinglePrimaryUnlessTwoPass(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	for second, want := range map[string]bool{"a replica": true, "": false} {
		n := storedByEarlierRelease(t, site+"no single_primary")
		n.verdicts("", second)
		n.reload(site)
		n.verdicts("", "refused")
		n.reload(site + "timeout 9")
		harm, isLacking := n.lacking(site)["single_primary"]
		if got := n.health().SinglePrimary; got != want || isLacking == want || harm != "" {
			t.Errorf("beside %q: got single_primary %t, lacking %t, with the harm %q", second, got, isLacking, harm)
		}
		if lacking := n.lacking(site + "no single_primary"); len(lacking) > 0 {
			t.Errorf("got the lacking defaults %q in spite of a line", lacking)
		}
		in := n.input(site + "single_primary")
		in.NewLines = NewLines(n.input(site).Plan, in.Plan)
		ops, err := Ops(t.Context(), in)
		n.must(err)
		n.apply(ops...)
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
		n := storedByEarlierRelease(t, site+"no single_primary\nhealth_all_down serve")
		n.apply(c.ops...)
		n.verdicts(c.verdicts...)
		n.reload(site)
		if got := n.health().SinglePrimary; got != c.want {
			t.Errorf("%s: got single_primary %t, want %t", name, got, c.want)
		}
	}
}

func TestAWithheldDefaultDoesNotArriveByItself(t *testing.T) {
	const site = twoServers + "health tcp\n"
	for mark, want := range map[state.Level]state.AllDown{noMark: state.AllDownRefuse, someDefaults: state.AllDownServe} {
		n := stored(t, state.ReplayLevel, mark, site+"health_all_down serve")
		n.migrate(site)
		if got := n.health().AllDown; got != want {
			t.Errorf("mark %d: got health_all_down %d, want %d", mark, got, want)
		}
	}
}

func TestRefusingDoesNoHarmWhileAllServersAreInMaint(t *testing.T) {
	const site = twoServers + "health tcp\n"
	n := storedByEarlierRelease(t, site+"health_all_down serve")
	for slot := range 2 {
		n.apply(state.SetServer{Index: slot, Fields: state.FieldState, Server: state.Server{State: state.Maint}})
	}
	if harm, isLacking := n.lacking(site)["health_all_down"]; !isLacking || harm != "" {
		t.Errorf("got %t and the harm %q, want a lacking default without harm", isLacking, harm)
	}
}

func TestTheHarmOfSinglePrimaryCountsServersInMaint(t *testing.T) {
	const site = twoServers + "health http /primary\n"
	for second, want := range map[state.ServerState]string{
		state.Ready: "2 of its servers pass the check",
		state.Maint: "2 of its servers pass the check or are in maint",
	} {
		n := storedByEarlierRelease(t, site+"no single_primary")
		n.apply(state.SetServer{Index: 1, Fields: state.FieldState, Server: state.Server{State: second}})
		if got := n.lacking(site)["single_primary"]; got != want {
			t.Errorf("%v: got %q, want %q", second, got, want)
		}
	}
}

func TestADeletedLineIsNoWithheldDefault(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	const lines = "no single_primary\nhealth_all_down serve"
	fresh := started(t, config.Local{DataDir: "data"}, site+lines)
	upgraded := storedByEarlierRelease(t, site+lines)
	upgraded.migrate(site + lines)
	for name, n := range map[string]*node{"a new site": fresh, "an upgraded one": upgraded} {
		n.reload(site)
		if got := n.health(); !got.SinglePrimary || got.AllDown != state.AllDownRefuse {
			t.Errorf("%s: got %+v, want both defaults", name, got)
		}
	}
}

func TestADeletedLineCountsBesideAWithheldDefault(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	const line = "health_all_down serve"
	n := storedByEarlierRelease(t, site+line+"\nno single_primary")
	n.migrate(site + line)
	n.reload(site)
	if got := n.health(); got.SinglePrimary || got.AllDown != state.AllDownRefuse {
		t.Errorf("got %+v, want only single_primary withheld", got)
	}
}

func TestASavedFileOfAnEarlierReleaseStopsNoSite(t *testing.T) {
	const site = twoServers + "health redis primary\n"
	n := storedByEarlierRelease(t, site+"no single_primary\nhealth_all_down serve")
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

func TestAFileThatGainsARunningCheckStopsNoSite(t *testing.T) {
	const checked = twoServers + "health redis primary\n"
	for name, texts := range map[string][]string{
		"saved before the upgrade": {savedHead + checked},
		"added to the file later":  {twoServers, twoServers, checked, checked},
	} {
		n := storedByEarlierRelease(t, twoServers)
		n.apply(state.Set{Option: state.OptHealth, Value: state.Text("redis primary")})
		n.verdicts("refused", "refused")
		for _, text := range texts {
			n.reload(text)
		}
		if got := n.health(); got.SinglePrimary || got.AllDown != state.AllDownServe {
			t.Errorf("%s: got %+v, want both defaults withheld", name, got)
		}
	}

	n := storedByEarlierRelease(t, twoServers)
	n.reload(checked)
	if got := n.health(); !got.SinglePrimary || got.AllDown != state.AllDownRefuse {
		t.Errorf("a new check: got %+v, want both defaults", got)
	}
}

func TestSinglePrimaryWaitsWhileNoServerPasses(t *testing.T) {
	const site = twoServers + "health redis primary\nhealth_all_down refuse\n"
	n := storedByEarlierRelease(t, site+"no single_primary")
	n.verdicts("refused", "refused")
	n.reload(site)
	if n.health().SinglePrimary {
		t.Error("got single_primary, although both servers may be poolers")
	}
}
