package localports

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

func TestRangesAmongTheEphemeralPorts(t *testing.T) {
	for _, c := range []struct{ further, reserved, want string }{
		{"30001-32767", "", ""},
		{"30001-33000 61000-61010 60990-60999", "", "add 32768-33000,60990-60999 to"},
		{"40000-40100", "40000-40050", "add 40051-40100 to"},
		{"40000-40100", "40000-40100", ""},
	} {
		s := &state.Service{Listen: listenAt("0.0.0.0:21")}
		s.FurtherPorts, _ = state.ParsePorts(c.further)
		got, _ := parsePortRange([2]string{"32768 60999", c.reserved}).check(s, true)
		if (got == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
