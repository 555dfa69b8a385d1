package firststart

import (
	"strings"
	"testing"
)

func TestTheDialogueSetsUpAnAddressWithoutAService(t *testing.T) {
	d := newDesk(t)
	d.cfg.In = strings.NewReader("10.0.0.12 10.0.0.13\n10.0.0.10\nnone\nno\n")
	if err := Run(t.Context(), d.cfg); err != nil {
		t.Fatal(err, d.out.String())
	}
	want, _, _ := strings.Cut(cluster3, "listen 80")
	d.wrote(want)
}

func TestThePortIsNeededWithoutAnAddressOrWithServers(t *testing.T) {
	for _, c := range []struct {
		name    string
		args    []string
		answers string
	}{
		{"standalone", nil, "\n"},
		{"a cluster without an address", nil, "10.0.0.12\nnone\n"},
		{"servers", []string{"--peers=10.0.0.11,10.0.0.12", "--vip=10.0.0.10/24", "--server=web1 10.0.1.1:80"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, c.args...)
			d.cfg.In = strings.NewReader(c.answers + "none\n")
			if err := Run(t.Context(), d.cfg); err == nil {
				t.Error("got no error, want one for the missing port")
			}
			if got, want := strings.Count(d.out.String(), "Port that clients connect to [80]"), 2; got != want {
				t.Errorf("asked for the port %d times, want %d:\n%s", got, want, &d.out)
			}
			d.leftNothing()
		})
	}
}
