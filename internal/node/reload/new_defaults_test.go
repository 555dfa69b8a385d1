package reload

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

const (
	webSite = "vip 10.0.0.9/24\nlisten 8080\nhttp\nserver a 10.0.0.1:80\n"
	// Without an edition and with one, the previous release has implied these lines.
	withoutEdition = "on_down_after 4\ndrain_timeout 0\n"
	withEdition    = "tracking 3600\nhttp_errors\nheader request set X-Real-IP $client\n" +
		"header request remove X-Forwarded-Host\nheader request remove Forwarded\n"
)

// storedByPreviousRelease returns a node whose state has the settings of these lines.
func storedByPreviousRelease(t *testing.T, lines string) *node {
	t.Helper()
	n := started(t, config.Local{DataDir: "data"}, lines)
	ops := state.Ops(n.machine.View())
	seed, err := state.Command{Ops: ops}.Append(nil)
	n.must(err)
	n.machine = state.New()
	n.apply(append(ops, state.SetLevel{Level: state.BaseLevel}, state.SetSeed{Seed: seed})...)
	return n
}

func (n *node) rise(text string) {
	n.t.Helper()
	in := n.input(text)
	ops, err := in.Rise(in.Plan.Mentioned, &in.Plan.Local)
	n.must(err)
	n.apply(append(ops, state.SetLevel{Level: state.NewestLevel})...)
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
		for way, bring := range map[string]func(*node, string){"a reload": func(n *node, text string) { n.reload(text) }, "the rise": (*node).rise} {
			n := storedByPreviousRelease(t, webSite+c.stored)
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
	n := storedByPreviousRelease(t, webSite+withoutEdition)
	n.apply(state.AddService{Service: "b"}, state.SetDiscovery{Service: "b", Name: "b.test", Port: 80, Last: 1})
	n.reload(webSite)
	first := n.machine.View().Service("b").OnDownAfter
	n.apply(state.Set{Service: "b", Option: state.OptOnDownAfter, Value: state.Int(4)})
	n.reload(webSite)
	n.rise(webSite)
	if second := n.machine.View().Service("b").OnDownAfter; first != 30 || second != 4 {
		t.Errorf("got on_down_after %d, and %d after a command; want 30 and 4", first, second)
	}
}

func TestAnEditionsProtectionsStayUntilTheRise(t *testing.T) {
	const second = "service b\nlisten 81\nhttp\nserver a 10.0.0.1:80\n"
	n := storedByPreviousRelease(t, webSite+withEdition)
	want := func(when, service string, rules int, errors bool) {
		t.Helper()
		if s := n.machine.View().Service(service); len(s.Headers) != rules || s.HTTP.Errors != errors {
			t.Errorf("%s: service %s has %v and http_errors %t, want %d rules and %t", when, s.Name, s.Headers, s.HTTP.Errors, rules, errors)
		}
	}
	n.reload("edition 2027.1\n" + webSite + second)
	want("with the edition", "b", 3, true)
	const own = webSite + "header request set X-Real-IP $client\n" + second + "service c\nlisten 82\nhttp\n"
	n.reload(own)
	want("without the edition", "", 3, true)
	want("without the edition", "c", 0, false)
	n.rise(own)
	want("after the rise", "", 1, false)
	want("after the rise", "b", 0, false)
	if in := n.input(own); isEdit(t, in) {
		t.Errorf("after the rise, the file differs from the seed")
	}
}

func TestAnUnchangedFileOfTheFirstEditionIsNoEdit(t *testing.T) {
	n := storedByPreviousRelease(t, webSite+strings.Replace(withEdition, "http_errors\n", "", 1))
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

func TestTheRiseKeepsTunnelsUntilALineDecides(t *testing.T) {
	for text, want := range map[string]state.Connect{webSite: state.ConnectKept, webSite + "listen 80\n": state.ConnectUnset} {
		n := storedByPreviousRelease(t, text)
		n.rise(text)
		n.reload(text + "timeout 9\n")
		n.reload(savedHead + text)
		seed, err := LastFileSettings(n.machine.View())
		n.must(err)
		reverted, err := GoingBack(seed, n.machine.View())
		n.must(err)
		kept := reverted.Service("").HTTP.Connect
		n.reload(text + "no http_connect\n")
		if decided := n.machine.View().Service("").HTTP.Connect; kept != want || decided != state.ConnectOff {
			t.Errorf("%q: got %d, and %d after a line; want %d and off", text, kept, decided, want)
		}
	}
}

func TestAnImpliedLineNeedsNoHigherLevel(t *testing.T) {
	const classic = "listen 3128\nhttp\nserver 0 address 10.0.0.1 port 3128\n"
	n := storedByPreviousRelease(t, strings.Replace(classic, "http\n", "", 1))
	ops, err := Ops(t.Context(), n.input(classic))
	if level := state.RequiredLevel(ops); err != nil || level != state.BaseLevel {
		t.Errorf("got %v and level %d for %v, want the level in use", err, level, ops)
	}
}

func TestNewDefaultsAreNoEdit(t *testing.T) {
	for _, stored := range []string{withoutEdition, withEdition} {
		n := storedByPreviousRelease(t, webSite+stored)
		if same, edited := isEdit(t, n.input(webSite)), isEdit(t, n.input(webSite+"timeout 9")); same || !edited {
			t.Errorf("%q: got %t for the same text, and %t for an edited one", stored, same, edited)
		}
		in := n.input(webSite)
		if file, err := in.SeedFor(in.Plan); err != nil || !bytes.Equal(file.Seed, in.View.Seed) {
			t.Errorf("%q: got %v, or a file that differs from the stored settings", stored, err)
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

func TestARestoreIsUpgradedAsFarAsTheState(t *testing.T) {
	n := storedByPreviousRelease(t, webSite+withEdition)
	backup := n.machine.View()
	want := func(when, want string) {
		t.Helper()
		in := n.input(webSite)
		v, err := in.Restored(backup, in.Plan.Mentioned, &in.Plan.Local)
		n.must(err)
		s := v.Service("")
		if got := fmt.Sprint(s.Tracking, len(s.Headers), s.HTTP.Connect == state.ConnectKept, s.Servers[0].State); got != want {
			t.Errorf("%s: got tracking, header rules, tunnels and the server's state %s, want %s", when, got, want)
		}
	}
	want("beside the previous release", "3600 3 false ready")
	n.reload(webSite)
	want("with the new defaults", "0 3 false ready")
	n.rise(webSite)
	n.apply(state.SetServer{Fields: state.FieldState, Server: state.Server{State: state.Maint}})
	want("after the rise", "0 0 true maint")
}

func TestTheRiseDetectsDNSUnlessALineDecides(t *testing.T) {
	const dns = "protocol udp\nlisten 53\nserver a 10.0.0.1:53\n"
	for line, want := range map[string]bool{"": true, "no udp_dns\n": false, "udp_dns\n": false, "listen 5353\n": false} {
		n := storedByPreviousRelease(t, dns+cmp.Or(line, "no udp_dns\n"))
		detects := func() bool { return n.machine.View().Service("").DetectDNS }
		n.reload(dns + line)
		early := detects()
		n.rise(dns + line)
		if early || detects() != want || isEdit(t, n.input(dns+line)) {
			t.Errorf("%q: got %t before the rise and %t after it, want false and %t, and no edit", line, early, detects(), want)
		}
		n.reload(dns + "no udp_dns\n")
		off := detects()
		n.reload(dns)
		if off || !detects() {
			t.Errorf("%q: got %t with no udp_dns, and %t after its deletion; want false and true", line, off, detects())
		}
	}
}
