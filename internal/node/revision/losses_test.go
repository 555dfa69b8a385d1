package revision

import (
	"fmt"
	"strings"
	"testing"

	"pen/internal/health"
	"pen/state"
)

func TestAChangeWarnsOfTheProtectionThatItMisses(t *testing.T) {
	server := state.Server{Address: state.Address{Host: "db"}, Down: state.Down{Since: 1, Reason: health.ErrSecondPrimary.Error()}}
	basic := func(file string) state.Restrictions {
		return state.Restrictions{{Kind: state.RestrictBasic, Value: file}}
	}
	view := func(name string, http bool, all state.Restrictions) *state.View {
		s := &state.Service{Name: name, Servers: []state.Server{server}, Restrictions: all}
		s.HTTP.Heads = http
		return &state.View{Services: []*state.Service{s}}
	}
	for want, change := range map[string][2]*state.View{
		"gives clients to the second primary": {view("a", false, nil), view("b", false, nil)},
		"from before http":                    {view("a", false, nil), view("a", true, basic("/users"))},
		"penctl replace does not reach them":  {view("a", true, basic("stored:users")), view("a", true, basic("/users"))},
	} {
		if got := fmt.Sprint(Losses(change[0], change[1])); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
