package firststart

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestTheDialogueAsksAgainAfterTheRoutersAddress(t *testing.T) {
	for _, c := range []struct {
		name, answers string
		refusals      int
		vip           string
	}{
		{"a free address", "10.0.0.10\n", 0, "10.0.0.10/24"},
		{"corrected", "10.0.0.1\n10.0.0.10\n", 1, "10.0.0.10/24"},
		{"with a prefix length", "10.0.0.1/24 dev eth0\n10.0.0.10\n", 1, "10.0.0.10/24"},
		{"Enter does not confirm", "10.0.0.1\n\n10.0.0.10\n", 1, "10.0.0.10/24"},
		{"repeated", "10.0.0.1\n10.0.0.1\n10.0.0.10\n", 2, "10.0.0.10/24"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, "--no-stored-config", "--peers", "10.0.0.11,10.0.0.12,10.0.0.13", "80", "10.0.1.1")
			d.cfg.In = strings.NewReader(c.answers)
			d.cfg.checkNotRouter = func(a netip.Addr) error {
				if a == netip.MustParseAddr("10.0.0.1") {
					return errors.New("the router")
				}
				return nil
			}
			if err := Run(t.Context(), d.cfg); err != nil {
				t.Fatal(err, d.out.String())
			}
			if got := strings.Count(d.out.String(), "the router"); got != c.refusals {
				t.Errorf("got %d refusals, want %d:\n%s", got, c.refusals, d.out.String())
			}
			got, err := os.ReadFile(d.file)
			if want := "\nvip " + c.vip + "\n"; !strings.Contains(string(got), want) {
				t.Errorf("got %q, %v, want %q in it", got, err, want)
			}
		})
	}
}
