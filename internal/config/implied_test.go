package config

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"pen/state"
)

func planOf(t *testing.T, text string) *Plan {
	t.Helper()
	p := plan(t, read(t, strings.ReplaceAll(text, "; ", "\n")))
	p.Local.Mentioned = p.Mentioned
	return p
}

func TestImpliedLines(t *testing.T) {
	const (
		tcp     = "listen 80; server a 10.0.0.1:80; "
		classic = "listen 3128; http; server 0 address 10.0.0.1 port 3128; "
		patient = "on_down_after 30; "
	)
	for text, implied := range map[string]string{
		tcp:                       patient,
		tcp + "vip 10.0.0.9/24; ": patient + "drain_timeout 30",
		tcp + "vip 10.0.0.9/24; drain_timeout 0; on_down_after 4; ":                "",
		"listen 80; discover a.test:80; ":                                          patient,
		tcp + "protocol udp; ":                                                     "",
		tcp + "on_down keep; ":                                                     "",
		tcp + "health redis primary; ":                                             "health_all_down refuse; single_primary",
		tcp + "health redis primary; no single_primary; health_all_down serve; ":   "",
		tcp + "health redis primary; cluster a; peers 10.0.0.1; no hash; ":         "health_all_down refuse",
		tcp + "health redis primary; cluster a; peers 10.0.0.1; vip 10.0.0.9/24; ": "health_all_down refuse; single_primary; drain_timeout 30",
		tcp + "health http /a; single_primary; ":                                   "health_all_down refuse",
		tcp + "health none; ":                                                      patient,
		tcp + "server b www1:80; ":                                                 patient + "resolve 5",
		tcp + "server b www1:80; no resolve; ":                                     patient,
		tcp + "dsr_if eth0; ":                                                      "",
		tcp + "http; client_from A 1; ":                                            patient,
		"defaults; on_down_after 9; service a; " + tcp:                             "",
		classic:                           patient + "http_connect",
		classic + "data_dir /a; ":         patient + "http_connect",
		classic + "no http_connect; ":     patient,
		classic + "listen 80; ":           patient,
		classic + "health tcp; ":          patient + "health_all_down refuse",
		classic + "server 0 name a; ":     patient,
		classic + "client_acl office; ":   patient,
		classic + "server 1 10.0.0.2:1; ": patient,
		"service a; " + classic:           patient,
	} {
		settings := func(text string) string { return ops(state.Ops(planOf(t, text).View)) }
		equal(t, text, settings(text), settings(text+implied))
		equal(t, text+"with an edition", settings(text+"edition 2027.1"), settings(text))
		equal(t, text+"implies", len(planOf(t, text).Implied), len(strings.FieldsFunc(strings.TrimSuffix(implied, "; "), func(r rune) bool { return r == ';' })))
	}
}

func TestTheClassicCommandLineGetsTheSameDefaults(t *testing.T) {
	line, err := ParseArgs([]string{"-H", "3128", "10.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	s := plan(t, line.With(nil)).View.Service(state.DefaultService)
	equal(t, "tracking, on_down_after and http_connect", []int{s.Tracking, s.OnDownAfter, int(s.HTTP.Connect)}, []int{0, 30, int(state.ConnectOn)})
}

// afterCommands returns the settings of a file after these commands.
func afterCommands(t *testing.T, file, commands string) *state.View {
	t.Helper()
	p := planOf(t, file)
	v, err := p.View.Preview(state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel}}})
	for text := range strings.SplitSeq(commands, "; ") {
		if err != nil {
			break
		}
		s, _ := ParseControl(text)
		var ops []state.Op
		if ops, err = (Planner{View: v, Local: p.Local}).Ops(t.Context(), s); err == nil {
			v, err = v.Preview(state.Command{Ops: ops})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestDefaultsFollowCommands(t *testing.T) {
	const site = "listen 80; server a 10.0.0.1:80; "
	for _, c := range []struct {
		file, commands string
		want           int
	}{
		{"listen 80", "server a 10.0.0.1:80", 30},
		{"listen 80", "health redis primary; server a 10.0.0.1:80", 4},
		{"listen 80", "on_down_after 9; server a 10.0.0.1:80", 9},
		{"listen 80; on_down_after 4", "server a 10.0.0.1:80", 4},
		{site, "health redis primary", 4},
		{site, "health redis primary; no health", 30},
		{site, "on_down_after 4; timeout 9", 4},
		{site + "on_down_after 30", "health redis primary", 30},
	} {
		got := afterCommands(t, c.file, c.commands).Service(state.DefaultService).OnDownAfter
		equal(t, c.file+", then "+c.commands, got, c.want)
	}
}

func TestTunnelsFollowCommands(t *testing.T) {
	const classic = "listen 3128; server 0 address 10.0.0.1 port 3128"
	for _, c := range []struct {
		commands string
		want     state.Connect
	}{
		{"http", state.ConnectOn},
		{"http; server 0 state maint", state.ConnectOn},
		{"http; ssl_certificate a.pem", state.ConnectUnset},
		{"no http_connect; http", state.ConnectOff},
	} {
		equal(t, c.commands, afterCommands(t, classic, c.commands).Service(state.DefaultService).HTTP.Connect, c.want)
	}
}

func TestAnIncludedFileLeavesChosenValuesAlone(t *testing.T) {
	first := planOf(t, "vip 10.0.0.9/24; drain_timeout 0; service old; on_down_after 4; listen 80; server a 10.0.0.1:80")
	p, err := Planner{View: first.View, Local: first.Local, Running: true}.Plan(t.Context(),
		read(t, "service old\ntimeout 9\nservice new\nlisten 81\nserver a 10.0.0.1:80\n"))
	if err != nil {
		t.Fatal(err)
	}
	got := []int{p.View.Service("old").OnDownAfter, p.View.Service("new").OnDownAfter, p.View.Global.DrainTimeout}
	equal(t, "on_down_after of both, and drain_timeout", got, []int{4, 30, 0})
}

// A saved file gives the saved settings at a start, and also when it is included after other commands.
func TestASavedFileKeepsWhatDiffersFromTheImpliedLines(t *testing.T) {
	const file = "vip 10.0.0.9/24; listen 3128; http; server 0 10.0.0.1:3128"
	for _, commands := range []string{"timeout 3", "on_down_after 4; drain_timeout 0", "http_connect", "health redis primary", "health redis primary; no single_primary; health_all_down serve"} {
		saved := afterCommands(t, file, commands)
		var text bytes.Buffer
		local := planOf(t, file).Local
		if err := Write(&text, saved, local, time.Now()); err != nil {
			t.Fatal(err)
		}
		statements := read(t, text.String())
		complete, err := new(CommandLine).WithSavedDefaults(statements, saved, false)
		if err != nil {
			t.Fatal(err)
		}
		changed := afterCommands(t, file, "on_down_after 9; drain_timeout 9; http_connect")
		included, err := Planner{View: changed, Local: local, Running: true}.Plan(t.Context(), complete)
		if err != nil {
			t.Fatal(err)
		}
		values := func(v *state.View) []any {
			s := v.Service(state.DefaultService)
			return []any{s.OnDownAfter, v.Global.DrainTimeout, s.HTTP.Connect == state.ConnectOn, s.Health}
		}
		equal(t, commands+": started", values(plan(t, statements).View), values(saved))
		equal(t, commands+": included", values(included.View), values(saved))
	}
}

func TestASavedFileKeepsItsNumberedLists(t *testing.T) {
	const file = "acl 1 deny 10.0.2.9; listen 80; client_acl 1; server 0 10.0.0.1:80"
	saved, local := afterCommands(t, file, "acl 2 permit 10.0.0.0/8"), planOf(t, file).Local
	var text bytes.Buffer
	if err := Write(&text, saved, local, time.Now()); err != nil {
		t.Fatal(err)
	}
	complete, err := new(CommandLine).WithSavedDefaults(read(t, text.String()), saved, false)
	if err != nil {
		t.Fatal(err)
	}
	changed := afterCommands(t, file, "acl 1 deny 10.0.2.10; acl 3 deny 10.0.0.1")
	reloaded, err := Planner{View: changed, Local: local, Rebuild: true}.Plan(t.Context(), complete)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "differences from the saved settings", Differences(saved, reloaded.View), []Difference(nil))
}

func TestASavedFileEmptiesNoListOfAServiceThatStays(t *testing.T) {
	const file = "listen 80; server 0 10.0.0.1:80"
	now := planOf(t, "acl 4 permit 10.0.0.0/8; acl 5 permit 10.0.0.0/8; "+file+"; client_acl 5; service later; client_acl 4").View
	withFile := planOf(t, file).Local
	withFile.Mentioned = MentionedIn(read(t, "listen 80"))
	for name, local := range map[string]Local{"omitted lists": withFile, "all lists": {}} {
		var text bytes.Buffer
		if err := Write(&text, planOf(t, file).View, local, time.Now()); err != nil {
			t.Fatal(err)
		}
		complete, err := new(CommandLine).WithSavedDefaults(read(t, text.String()), now, false)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Planner{View: now, Running: true}.Plan(t.Context(), complete)
		if err != nil {
			t.Fatal(err)
		}
		equal(t, name+": entries of lists 4 and 5", []int{len(p.View.ACL[4].Entries), len(p.View.ACL[5].Entries)}, []int{1, 0})
	}
}
