package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// listeners returns the listeners of a section, one for each port. Ports that can share a service are
// joined if there would be too many services, or if several could not agree on a client's server.
func (p *proxy) listeners(to *setup) []listener {
	ranges := p.ranges()
	ports, fit := countPorts(ranges, to)
	if fit && (ports > state.MaxServices-len(to.services) || (ports > 2 && p.needsOneTable())) && p.treatsPortsAlike() {
		if joined := joinPorts(ranges); joined != nil {
			return p.joinFamilies(joined)
		}
	}
	return p.eachPort(ranges)
}

// countPorts returns how many services the ranges need at least, at one for each port, and whether
// these ports fit within the node's limit.
func countPorts(ranges []boundRange, to *setup) (n int, fit bool) {
	room, seen := state.MaxPorts, map[string]bool{}
	for _, s := range to.services {
		room -= 1 + s.further.Len()
	}
	for _, r := range ranges {
		if r.host == "::" { // see joinFamilies
			r.host = "*"
		}
		for port := r.port; port <= r.last; port++ {
			seen[r.at(port).listen] = true
			if len(seen) > room {
				return 0, false
			}
		}
	}
	return len(seen), true
}

// backends returns the sections with servers to which p's rules lead.
func (p *proxy) backends() (all []*proxy) {
	for _, r := range p.rules {
		if r.to != nil && len(r.to.servers) > 0 {
			all = append(all, r.to)
		}
	}
	return all
}

func (p *proxy) hasTest(is func(*test) bool) bool {
	return slices.ContainsFunc(withBackends(p.rules), func(r *rule) bool { return slices.ContainsFunc(r.when.tests, is) })
}

func (p *proxy) mayRoute() bool { return p.hasTest(func(t *test) bool { return t.sample >= ofPath }) }

// needsOneTable reports whether three or more services of this section could not agree on a client's
// server; see shareTables. It reports false if a single service would lose `option redispatch`.
func (p *proxy) needsOneTable() bool {
	return !p.mayRoute() && slices.ContainsFunc(p.backends(), func(back *proxy) bool {
		balance := back.set["balance"]
		return balance != nil && (balance.arg(1) == "leastconn" || balance.arg(1) == "first") && back.set["cookie"] == nil &&
			(back.set[redispatchSetting] == nil || !slices.ContainsFunc(back.servers, followsClientPort)) &&
			cmp.Or(back.set["stick on"], back.set["stick match"], back.set["stick store-request"]) != nil
	})
}

// treatsPortsAlike reports whether one service can do for all ports what the section does.
func (p *proxy) treatsPortsAlike() bool {
	for _, back := range p.backends() {
		for _, v := range back.servers {
			if followsClientPort(v) && (p.http() || back.http() || p.mayRoute() || !v.canHaveSamePort()) {
				return false
			}
		}
	}
	return !p.hasTest(func(t *test) bool {
		return len(t.ports) > 0 || slices.ContainsFunc(t.patterns, func(n pattern) bool { return n.port != 0 })
	})
}

// canHaveSamePort reports whether the line becomes a `server` without a port. A backup may become
// the `emergency` server instead.
func (s serverLine) canHaveSamePort() bool {
	isBackup := func(s *statement) bool { return slices.Contains(s.args(1), "backup") }
	_, port, _ := splitAddress(s.arg(2))
	return s.arg(0) == "server" && port == "" && !isBackup(s.statement) && !slices.ContainsFunc(s.defaults, isBackup)
}

// joinPorts makes one listener of the ranges with one host and the same options. It returns nil if
// pen cannot join them, or if a bind has a limit, which haproxy counts for each port.
func joinPorts(ranges []boundRange) (all []listener) {
	for len(ranges) > 0 {
		first, rest := ranges[0], []boundRange(nil)
		var ports []string
		for _, r := range ranges {
			if r.host == first.host && r.listen == first.listen && r.v6only == first.v6only && r.hasOptionsOf(&first.listener) {
				ports = append(ports, fmt.Sprintf("%d-%d", r.port, r.last))
			} else {
				rest = append(rest, r)
			}
		}
		l := first.at(first.port)
		if first.host != "" {
			set, err := state.ParsePorts(strings.Join(ports, " "))
			l.further = set.Filter(func(port uint16) bool { return int(port) != l.port })
			if err != nil || (l.further != "" && slices.ContainsFunc(l.lines, func(l line) bool { return l.words[0] == "conn_max" })) {
				return nil
			}
		}
		all, ranges = append(all, l), rest
	}
	return all
}

const redispatchSetting = "option redispatch"

// redispatch stores `option redispatch` for reportLostRedispatch. pen needs no line for it.
func (p *proxy) redispatch(s *statement) {
	p.set[redispatchSetting] = s
	p.h.notes.add(needless, s.at, settingName(s), byItself)
}

// reportLostRedispatch reports `option redispatch` in a service with several ports whose servers use
// the client's port. pen tries another server only at the first port.
func (s *service) reportLostRedispatch(back *proxy, notes *Notes) {
	const text = "only a failed connect to the first port tries another server, so at the others a dead server's clients are reset"
	switch from := back.set[redispatchSetting]; {
	case from == nil, !slices.ContainsFunc(s.servers, func(v server) bool { return v.samePort }):
	case s.hasKeyword("health"):
		notes.add(missing, from.at, "redispatch at several ports", text+" until the check has failed")
	default:
		notes.add(danger, from.at, "redispatch at several ports", text+": add `health` and `health_port`")
	}
}

// spareFirstPort turns the blacklist off in a service without a check whose servers use the client's
// port. Otherwise a refused connect at the first port would take a server out at all ports, although
// that port is as likely to be closed as any other.
func (s *service) spareFirstPort(notes *Notes) {
	if !s.hasKeyword("health") && slices.ContainsFunc(s.servers, func(v server) bool { return v.samePort }) {
		s.say(s.at, "blacklist", "0")
		notes.add(needless, s.at, "several ports without a check", "with `blacklist 0`, a closed port takes no server out: add `health` and `health_port` to skip dead ones")
	}
}
