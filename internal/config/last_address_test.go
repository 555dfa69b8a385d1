package config

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func TestOnlyANameThatAServerHasNeedNotResolve(t *testing.T) {
	const running = "listen www1:80\nserver a www1:1\nservice b\nlisten 81\nemergency www6:1\n"
	inForce := plan(t, read(t, running)).View
	noLookup := func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }
	for _, c := range []struct {
		name, text string
		want       string // the last address; empty: the text is refused
	}{
		{"with resolve", "resolve 10\nserver a www1:1", "10.0.1.1"},
		{"resolve comes last", "server a www1:1\nresolve 10", "10.0.1.1"},
		{"resolve in defaults", "defaults\nresolve 10\nservice b\nemergency www6:1", "2001:db8::6"},
		{"the long form, for a new server", "resolve 10\nserver 7 address www1 port 2", "10.0.1.1"},
		{"by default", "server a www1:1", "10.0.1.1"},
		{"resolve is taken back", "resolve 10\nserver a www1:1\nno resolve", ""},
		{"no resolve in another service", "server a www1:1\nservice b\nno resolve", "10.0.1.1"},
		{"a new name", "resolve 10\nserver a www2:1", ""},
		{"a name of another service", "resolve 10\nserver a www6:1", ""},
		{"a new service", "service c\nresolve 10\nserver a www1:1", ""},
		{"a listener", "resolve 10\nserver a www1:1\nlisten www1:80", ""},
		{"a source", "resolve 10\nserver a www1:1\nsource www1", ""},
	} {
		p := Planner{Resolve: noLookup, Now: noon, InForce: inForce}
		result, err := p.Plan(t.Context(), read(t, c.text+"\n"))
		got := ""
		if err == nil {
			got = result.Unresolved[0].Last.String()
		} else if !strings.Contains(err.Error(), "resolve www") {
			t.Errorf("%s: got %v, want an error about the name", c.name, err)
		}
		if got != c.want {
			t.Errorf("%s: got the address %q and the error %v, want %q", c.name, got, err, c.want)
		}
	}
}

// A reload may apply its file on top of the command line, which can have `no resolve`.
func TestResolveCountsFromTheStateBelowTheStatements(t *testing.T) {
	noLookup := func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }
	for below, want := range map[string]bool{"": true, "no resolve\n": false} {
		view := plan(t, read(t, below+"server a www1:1\n")).View
		p := Planner{Resolve: noLookup, Now: noon, View: view, InForce: view, Rebuild: true}
		_, err := p.Plan(t.Context(), read(t, "server a www1:1 max 5\n"))
		if got := err == nil; got != want {
			t.Errorf("%q: got %v, want the file accepted: %t", below, err, want)
		}
	}
}
