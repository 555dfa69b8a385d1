//go:build linux

package parity

import "testing"

// A correct pen never shows that the judge can object, so these cases do.
func TestJudge(t *testing.T) {
	udp, checked, tcp := setup{network: "udp"}, setup{network: "udp", check: "udp ping pong"}, setup{network: "tcp"}
	const before, change, now = 50, 60, 90
	for name, c := range map[string]struct {
		setup   setup
		status  status // of server 0, which the client had before
		session bool
		server  int // that answers now
		want    outcome
	}{
		"flow stays":                   {udp, status{}, true, 0, served},
		"flow moves":                   {udp, status{}, true, 1, broken},
		"flow moves at a drain":        {udp, status{command: drain}, true, 1, broken},
		"flow moves without a check":   {udp, status{fault: hung}, true, 1, broken},
		"flow moves after a check":     {checked, status{fault: hung}, true, 1, movedAway},
		"flow ignores a check":         {checked, status{fault: off}, true, nowhere, stuck},
		"flow ignores maint":           {udp, status{command: maint}, true, 0, intruded},
		"query is dropped":             {udp, status{}, false, nowhere, lost},
		"query is lost to maint":       {udp, status{command: maint, fault: off}, false, nowhere, lost},
		"query meets an unknown fault": {udp, status{fault: off}, false, nowhere, lostToFault},
		"connection ends at maint":     {tcp, status{command: maint}, true, nowhere, broken},
		"client gets the backup":       {tcp, status{fault: dead}, false, 2, demoted},
		"client moves at a drain":      {tcp, status{command: drain}, false, 1, forgotten},
	} {
		p := &plan{setup: c.setup, roles: []role{regular, regular, backup}}
		for round := range rounds {
			p.status[round] = make([]status, len(p.roles))
			if round >= change {
				p.status[round][0] = c.status
			}
		}
		who := &client{habit: habit{session: c.session}}
		first := &message{link: &link{client: who, opened: before, ended: rounds}, sent: before, arrived: before, done: true}
		m := &message{link: first.link, before: first, sent: now, arrived: now, server: c.server, done: c.server != nowhere}
		if !c.session {
			m.link = &link{client: who, opened: now, ended: rounds}
		}
		if got := p.judge(m); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
