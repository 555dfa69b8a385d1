package revision

import (
	"fmt"
	"strings"
	"testing"

	"pen/internal/health"
	"pen/state"
)

func TestAChangeWarnsOfTheProtectionThatItMisses(t *testing.T) {
	server := state.Server{Host: "db", Down: state.Down{Since: 1, Reason: health.ErrSecondPrimary.Error()}}
	basic := func(file string) state.Restrictions {
		return state.Restrictions{{Kind: state.RestrictBasic, Value: file}}
	}
	view := func(name string, http bool, all state.Restrictions) *state.View {
		s := &state.Service{Name: name, Servers: []state.Server{server}, Restrictions: all}
		s.Listen.Text, s.HTTP.Heads = "80", http
		return &state.View{Services: []*state.Service{s}}
	}
	for want, change := range map[string][2]*state.View{
		"gives clients to the second primary": {view("a", false, nil), view("b", false, nil)},
		"from before http":                    {view("a", false, nil), view("a", true, basic("/users"))},
		"penctl replace does not reach them":  {view("a", true, basic("stored:users")), view("a", true, basic("/users"))},
	} {
		if got := fmt.Sprint(Losses(change[0], change[1], false)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}

func TestOnlyTheChangeToHTTPWarnsOfOlderConnections(t *testing.T) {
	closed := state.Restrictions{{Kind: state.RestrictBasic, Value: "/users"}}
	routed := func(http bool, to string, all state.Restrictions) *state.View {
		front := &state.Service{Name: "front", Routes: state.Routes{"*": {To: to}}}
		front.Listen.Text, front.HTTP.Heads = "80", http
		app := &state.Service{Name: "app", Servers: []state.Server{{Host: "web"}}, Restrictions: all}
		return &state.View{Services: []*state.Service{app, front}}
	}
	for name, c := range map[string]struct {
		before, after *state.View
		want          bool
	}{
		"the listener gets http":    {routed(false, "app", nil), routed(true, "app", closed), true},
		"without a restriction":     {routed(false, "app", nil), routed(true, "app", nil), false},
		"it had no clients":         {routed(false, "other", nil), routed(true, "app", closed), false},
		"the listener had http":     {routed(true, "app", nil), routed(true, "app", closed), false},
		"another change":            {routed(true, "app", closed), routed(true, "app", closed), false},
		"another, and without http": {routed(false, "app", closed), routed(false, "app", closed), false},
	} {
		if got := fmt.Sprint(Losses(c.before, c.after, false)); strings.Contains(got, "service app has from before http") != c.want {
			t.Errorf("%s: got %s, want the warning: %t", name, got, c.want)
		}
	}
}

func TestAListenerThatBecomesATargetKeepsItsCertificateInFront(t *testing.T) {
	listener := func(name, names string, routes state.Routes) *state.Service {
		s := &state.Service{Name: name, Routes: routes}
		s.Listen.Text = "443"
		s.TLS.ACME = names
		return s
	}
	before := &state.View{Services: []*state.Service{listener("site", "a.test", nil)}}
	for names, want := range map[string]string{
		"a.test b.test": "[]",
		"b.test":        "[the change leaves service front without a certificate for a.test]",
	} {
		after := &state.View{Services: []*state.Service{listener("front", names, state.Routes{"*": {To: "site"}}), {Name: "site"}}}
		if got := fmt.Sprint(Losses(before, after, false)); got != want {
			t.Errorf("%s: got %s, want %s", names, got, want)
		}
	}
}
