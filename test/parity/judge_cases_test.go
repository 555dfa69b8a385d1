//go:build linux

package parity

import (
	"net/netip"
	"testing"
)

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
		who := &client{session: c.session}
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

func TestJudgeAllowsOneMoveAfterServersWereDeadTogether(t *testing.T) {
	udp, checked, tcp := setup{network: "udp"}, setup{network: "udp", check: "udp ping pong"}, setup{network: "tcp"}
	type outage struct{ server, from int } // it lasts ten rounds
	type arrival struct{ round, server int }
	together := []outage{{0, 10}, {1, 10}}
	const expired = 20 + blacklisted + settle
	move := []arrival{{58, 0}, {60, 1}}
	for name, c := range map[string]struct {
		setup    setup
		deaf     bool
		outages  []outage
		arrivals []arrival // the last is judged
		want     outcome
	}{
		"one-way sender":         {udp, true, together, move, movedByMark},
		"as the marks expire":    {udp, true, together, []arrival{{expired - 3, 0}, {expired - 1, 1}}, movedByMark},
		"after a move at return": {udp, true, together, []arrival{{8, 1}, {22, 0}, {58, 0}, {60, 1}}, movedByMark},
		"after a second outage": {
			udp, true, []outage{{0, 10}, {1, 10}, {0, 70}, {1, 70}}, []arrival{{58, 0}, {60, 1}, {118, 1}, {120, 0}}, movedByMark,
		},
		"after the marks":       {udp, true, together, []arrival{{expired - 2, 0}, {expired, 1}}, broken},
		"second move":           {udp, true, together, []arrival{{58, 0}, {60, 1}, {62, 1}, {64, 0}}, broken},
		"only a new port":       {udp, true, together, []arrival{{58, 0}, {60, 0}}, broken},
		"client with replies":   {udp, false, together, move, broken},
		"with a check":          {checked, true, together, move, broken},
		"connection":            {tcp, true, together, move, broken},
		"only its own was dead": {udp, true, []outage{{0, 10}}, move, broken},
		"only the other was":    {udp, true, []outage{{1, 10}}, move, broken},
		"dead in turn":          {udp, true, []outage{{0, 10}, {1, 20}}, move, broken},
	} {
		p := &plan{setup: c.setup, roles: []role{regular, regular}}
		for round := range rounds {
			p.status[round] = make([]status, len(p.roles))
		}
		for _, o := range c.outages {
			for i := range 10 {
				p.status[o.from+i][o.server].fault = dead
			}
		}
		flow := &link{client: &client{session: true, deaf: c.deaf}, ended: rounds}
		var m *message
		for _, a := range c.arrivals {
			via := netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(a.round))
			m = &message{link: flow, before: m, sent: a.round, arrived: a.round, server: a.server, via: via, done: true}
		}
		if got := p.judge(m); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
