package reload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

const (
	webSite = "vip 10.0.0.9/24\nlisten 8080\nhttp\nserver a 10.0.0.1:80\n"
	// Without an edition and with one, an earlier release has implied these lines.
	withoutEdition = "on_down_after 4\ndrain_timeout 0\n"
	withEdition    = "tracking 3600\nhttp_errors\nheader request set X-Real-IP $client\n" +
		"header request remove X-Forwarded-Host\nheader request remove Forwarded\n"
)

// noMark is the level of a seed that has none of today's defaults.
const noMark state.Level = 1

// stored returns a node whose state has that level and the settings of these lines, and whose seed has that mark.
// former undoes defaults that no line can undo.
func stored(t *testing.T, level, mark state.Level, lines string, former ...state.Op) *node {
	t.Helper()
	n := started(t, config.Local{DataDir: "data"}, lines)
	n.apply(former...)
	ops := state.Ops(n.machine.View())
	seed, err := state.Command{Ops: append(slices.Clip(ops), state.SetLevel{Level: mark})}.Append(nil)
	n.must(err)
	n.machine = state.New()
	n.apply(append(ops, state.SetLevel{Level: level}, state.SetSeed{Seed: seed})...)
	return n
}

func storedByEarlierRelease(t *testing.T, lines string) *node {
	t.Helper()
	return stored(t, state.ReplayLevel, noMark, lines)
}

// migrate applies the migration beside that text, and checks that the previous release knows its operations,
// and that it leaves nothing to migrate.
func (n *node) migrate(text string) {
	n.t.Helper()
	in := n.input(text)
	ops, err := in.Migration(in.Plan.Mentioned, &in.Plan.Local)
	n.must(err)
	n.apply(ops...)
	in = n.input(text)
	again, err := in.Migration(in.Plan.Mentioned, &in.Plan.Local)
	n.must(err)
	if need, level := state.RequiredLevel(ops), in.View.Level(); len(again) > 0 || need != state.BaseLevel || level != state.BaseLevel {
		n.t.Errorf("the migration needs level %d, and leaves level %d and %v", need, level, again)
	}
}

func (n *node) times() string {
	v := n.machine.View()
	return fmt.Sprint(v.Service("").Tracking, v.Service("").OnDownAfter, v.Global.DrainTimeout)
}

func TestAnUpgradedSiteGetsTheNewDefaults(t *testing.T) {
	set := func(o state.Option, value int) []state.Op {
		return []state.Op{state.Set{Option: o, Value: state.Int(value)}}
	}
	for _, c := range []struct {
		stored, lines string
		commands      []state.Op
		want          string // tracking, on_down_after and drain_timeout
	}{
		{withoutEdition, "", nil, "0 30 30"},
		{withEdition, "edition 2027.1", nil, "0 30 30"},
		{withoutEdition, withoutEdition, nil, "0 4 0"},
		{withEdition, "tracking 3600", nil, "3600 30 30"},
		{withoutEdition, "", set(state.OptOnDownAfter, 9), "0 9 30"},
		{withoutEdition, "", set(state.OptDrainTimeout, 9), "0 30 9"},
		{withoutEdition, "", set(state.OptTracking, 3600), "3600 30 30"},
		{withEdition, "", set(state.OptTracking, 7200), "7200 30 30"},
		{withEdition, "", set(state.OptOnDownAfter, 4), "0 4 30"},
	} {
		for way, bring := range map[string]func(*node, string){"a reload": func(n *node, text string) { n.reload(text) }, "the migration": (*node).migrate} {
			n := storedByEarlierRelease(t, webSite+c.stored)
			n.apply(c.commands...)
			bring(n, webSite+c.lines)
			first := n.times()
			n.reload(webSite + c.lines)
			if first != c.want || n.times() != c.want {
				t.Errorf("%+v: got %s after %s, and %s after a further reload", c, first, way, n.times())
			}
		}
	}
}

func TestAServiceOfCommandsGetsTheNewDefaultsOnce(t *testing.T) {
	n := storedByEarlierRelease(t, webSite+withoutEdition)
	n.apply(state.AddService{Service: "b"}, state.SetDiscovery{Service: "b", Name: "b.test", Port: 80, Last: 1})
	n.reload(webSite)
	first := n.machine.View().Service("b").OnDownAfter
	n.apply(state.Set{Service: "b", Option: state.OptOnDownAfter, Value: state.Int(4)})
	n.reload(webSite)
	n.migrate(webSite)
	if second := n.machine.View().Service("b").OnDownAfter; first != 30 || second != 4 {
		t.Errorf("got on_down_after %d, and %d after a command; want 30 and 4", first, second)
	}
}

func TestTheMigrationRemovesWhatAnEditionHasStored(t *testing.T) {
	for _, c := range []struct {
		line     string
		commands []state.Op
		want     int // header rules
	}{
		{"edition 2027.1", nil, 0},
		{"header request set X-Real-IP $client", nil, 1},
		{"", []state.Op{state.SetHeader{Rule: state.HeaderRule{Action: state.HeaderSet, Name: "X-Real-IP", Value: "none"}}}, 1},
	} {
		for _, mark := range []state.Level{noMark, allDefaults} {
			n := stored(t, state.ReplayLevel, mark, webSite+strings.TrimPrefix(withEdition, "tracking 3600\n"))
			n.apply(c.commands...)
			n.migrate(webSite + c.line)
			if s := n.machine.View().Service(""); len(s.Headers) != c.want || s.HTTP.Errors || isEdit(t, n.input(webSite+c.line)) {
				t.Errorf("%+v, mark %d: got %v and http_errors %t, or a file that differs from the seed", c, mark, s.Headers, s.HTTP.Errors)
			}
		}
	}
}

func TestAnUnchangedFileOfTheFirstEditionIsNoEdit(t *testing.T) {
	n := storedByEarlierRelease(t, webSite+strings.Replace(withEdition, "http_errors\n", "", 1))
	if isEdit(t, n.input("edition 2027\n"+webSite)) {
		t.Error("got an edit, want none")
	}
}

func isEdit(t *testing.T, in Input) bool {
	t.Helper()
	edit, err := in.IsEdit(in.Plan)
	if err != nil {
		t.Fatal(err)
	}
	return edit
}

func TestOnlyAClassicServiceKeepsTunnelsThatNoLineAsksFor(t *testing.T) {
	const classic = "listen 3128\nhttp\nserver 0 address 10.0.0.1 port 3128\n"
	connect := func(c state.Connect) state.Op {
		return state.Set{Option: state.OptHTTPConnect, Value: state.Int(int(c))}
	}
	for name, c := range map[string]struct {
		text         string
		level        state.Level
		stored, want state.Connect
	}{
		"classic":                     {classic, state.ReplayLevel, state.ConnectUnset, state.ConnectOn},
		"classic, after a rise":       {classic, state.BaseLevel, state.ConnectKept, state.ConnectOn},
		"classic, with a command":     {classic, state.ReplayLevel, state.ConnectOff, state.ConnectOff},
		"a bare service":              {webSite, state.ReplayLevel, state.ConnectUnset, state.ConnectKept},
		"a bare service after a rise": {webSite, state.BaseLevel, state.ConnectKept, state.ConnectKept},
		"a new bare service":          {webSite, state.BaseLevel, state.ConnectUnset, state.ConnectUnset},
		"a web site":                  {webSite + "listen 80\n", state.ReplayLevel, state.ConnectUnset, state.ConnectUnset},
	} {
		n := stored(t, c.level, allDefaults, c.text, connect(state.ConnectUnset))
		n.apply(connect(c.stored))
		n.migrate(c.text)
		v := n.machine.View()
		seed, err := LastFileSettings(v)
		n.must(err)
		if got := v.Service("").HTTP.Connect; got != c.want || isEdit(t, n.input(c.text)) {
			t.Errorf("%s: got http_connect %d, want %d, and no edit", name, got, c.want)
		}
		if left := config.Differences(seed, v); len(left) > 0 && c.want != state.ConnectOff {
			t.Errorf("%s: got the differences %v, want none", name, left)
		}
		n.reload(c.text + "timeout 9\n")
		if got := n.machine.View().Service("").HTTP.Connect; got != c.want {
			t.Errorf("%s: got http_connect %d after an edit, want %d", name, got, c.want)
		}
	}
}

func TestNewDefaultsAreNoEdit(t *testing.T) {
	for _, stored := range []string{withoutEdition, withEdition} {
		n := storedByEarlierRelease(t, webSite+stored)
		if same, edited := isEdit(t, n.input(webSite)), isEdit(t, n.input(webSite+"timeout 9")); same || !edited {
			t.Errorf("%q: got %t for the same text, and %t for an edited one", stored, same, edited)
		}
	}
}

func TestADeletedLineDoesNotStayInForce(t *testing.T) {
	const servers = "listen 80\nbalance hash\nserver 0 address 10.0.0.1 port 80 weight 2\nserver 1 address 10.0.0.2 port 80"
	for _, line := range []string{" weight 0", "\nconn_max 500", "\nclients_max 2048", "\non_down_after 4"} {
		n, fresh := started(t, config.Local{DataDir: "data"}, servers+line), started(t, config.Local{DataDir: "data"}, servers)
		n.reload(servers)
		if left := state.Diff(fresh.machine.View(), n.machine.View()); len(left) > 0 {
			t.Errorf("%q leaves %v", line, left)
		}
	}
}

func TestTheMigrationDetectsDNSUnlessALineDecides(t *testing.T) {
	const dns = "protocol udp\nlisten 53\nserver a 10.0.0.1:53\n"
	for line, want := range map[string]bool{"": true, "no udp_dns\n": false, "udp_dns\n": false, "listen 5353\n": false} {
		n := storedByEarlierRelease(t, dns+cmp.Or(line, "no udp_dns\n"))
		detects := func() bool { return n.machine.View().Service("").DetectDNS }
		n.migrate(dns + line)
		if detects() != want || isEdit(t, n.input(dns+line)) {
			t.Errorf("%q: got %t, want %t, and no edit", line, detects(), want)
		}
		n.reload(dns + "no udp_dns\n")
		off := detects()
		n.reload(dns)
		if off || !detects() {
			t.Errorf("%q: got %t with no udp_dns, and %t after its deletion; want false and true", line, off, detects())
		}
	}
}
