package commands

import (
	"strings"
	"testing"

	"pen/internal/admin/facts"
	"pen/state"
)

func TestDoctorNotesATunnelThatNoLineAskedFor(t *testing.T) {
	for _, tt := range []struct {
		name    string
		connect state.Connect
		routes  state.Routes
		isOld   bool // the state has the level of the previous release
		noted   bool
	}{
		{name: "kept", connect: state.ConnectKept, noted: true},
		{name: "kept, but a site by now", connect: state.ConnectKept, routes: state.Routes{"a.test": {To: "a"}}},
		{name: "asked for", connect: state.ConnectOn},
		{name: "turned off", connect: state.ConnectOff},
		{name: "new", connect: state.ConnectUnset},
		{name: "before the rise", connect: state.ConnectUnset, isOld: true, noted: true},
	} {
		s := &state.Service{Name: "proxy", Routes: tt.routes}
		s.Listen.Text = "3128"
		s.HTTP.Heads = true
		s.HTTP.Connect = tt.connect
		machine := state.New()
		if !tt.isOld {
			machine.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: state.ConnectLevel}}})
		}
		view := *machine.View()
		view.Services = []*state.Service{s}
		notes := serviceNotes([]facts.Service{{Name: s.Name}}, &view)
		if noted := strings.HasPrefix(strings.Join(notes, ""), "proxy: CONNECT"); noted != tt.noted {
			t.Errorf("%s: got %q, want a note: %v", tt.name, notes, tt.noted)
		}
	}
}
