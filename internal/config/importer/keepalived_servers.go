package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// virtualWords say how the untranslated keywords of a virtual_server are reported.
var virtualWords = merged(
	unneeded(byItself, "warmup", "ha_suspend"),
	lost("a server that fails its check loses its remembered clients too", "inhibit_on_failure"),
	lost(noEqual, "alpha", "omega", "hysteresis"),
	lost(noMail, "smtp_alert"),
	dangerous("a service stays up as long as one server is available", "quorum", "quorum_up", "quorum_down"),
	lost("clients are identified by their full address", "persistence_granularity", "persistence_engine"),
	lost("pen does not rewrite packets", "flag-1", "flag-2", "flag-3", "sh-port", "sh-fallback", "mh-port", "mh-fallback"),
	unneeded(notNeeded, "ip_family", "nat_mask"),
)

// virtualServer translates a virtual_server, a service of the kernel's balancer (LVS), into one
// service for each of its addresses.
func (k *keepalived) virtualServer(b *block) {
	addresses := [][2]string{{b.arg(1), b.arg(2)}}
	switch b.arg(1) {
	case "fwmark":
		k.say(danger, b, "virtual_server fwmark", "pen listens on addresses and ports: name them with `listen`")
		return
	case "group":
		if addresses = k.group(b); len(addresses) == 0 {
			k.say(danger, b, "virtual_server group", "the group has no address on which pen could listen")
			return
		}
	}
	k.markTranslated(b.at)
	s := &service{at: b.at}
	direct := k.virtualSettings(b, s)
	for _, a := range addresses {
		ip, err := netip.ParseAddr(a[0])
		port, bad := strconv.ParseUint(a[1]+strings.Repeat("0", max(0, 1-len(a[1]))), 10, 16)
		if err != nil || bad != nil {
			k.notes.mistake(b.pos(1), "virtual_server %s %s, expected an address and a port", a[0], a[1])
			continue
		}
		one := *s
		one.lines = slices.Clone(s.lines)
		one.name = ip.String() + "-" + strconv.Itoa(int(port))
		one.listen = ip.String() + ":" + strconv.Itoa(int(port))
		if port == 0 && !direct {
			k.notes.add(danger, b.at, b.subject(3), "all ports of an address are a service only with dsr_if: name the port in `listen`")
			continue
		}
		k.to.serve(&one, b.subject(3), k.notes)
	}
}

// group returns the address and port of each entry of the virtual_server_group that b names.
func (k *keepalived) group(b *block) (all [][2]string) {
	g := k.find("virtual_server_group", b.arg(2))
	if g == nil {
		k.notes.mistake(b.pos(2), "unknown virtual_server_group %q", b.arg(2))
		return nil
	}
	for _, s := range g.inner {
		if _, err := netip.ParseAddr(s.arg(0)); err != nil {
			k.notes.add(danger, s.at, s.subject(2), "pen listens on addresses and ports: name them with `listen`")
			continue
		}
		k.markTranslated(s.at)
		all = append(all, [2]string{s.arg(0), s.arg(1)})
	}
	return all
}

// virtualSettings translates the contents of a virtual_server. It reports whether its servers answer
// clients directly.
func (k *keepalived) virtualSettings(b *block, s *service) (direct bool) {
	k.checks(s, b)
	method, kind, persistent := b, b, (*block)(nil)
	for _, w := range b.inner {
		switch w.arg(0) {
		case "lb_algo", "lvs_sched":
			method = w
		case "lb_kind", "lvs_method":
			kind = w
		case "delay_loop":
		case "persistence_timeout":
			if persistent = w; len(w.words) > 1 && strings.Trim(w.arg(1), "0") == "" {
				k.notes.add(needless, w.at, w.subject(2), "clients are not remembered")
				persistent = nil
			}
		case "protocol":
			k.protocol(s, w)
		case "real_server", "sorry_server":
			k.realServer(s, w)
		default:
			// Checks, and the words that they inherit, are translated with each server to which they
			// apply.
			if !isCheck(w) && !inheritedByChecks[w.arg(0)] {
				k.treat(virtualWords, w)
			}
		}
	}
	k.markTranslated(kind.at)
	k.markTranslated(method.at)
	switch strings.ToUpper(kind.arg(1)) {
	case "DR":
		s.say(kind.at, "dsr_if", "auto")
		direct = true
		for i := range s.servers {
			s.servers[i].port = 0
		}
	case "TUN":
		k.notes.add(danger, kind.at, "lb_kind TUN", "pen has no tunnels: replies go through it; servers on its own segment can reply directly, see dsr_if")
	default:
		k.notes.add(missing, kind.at, "lb_kind NAT", "servers see the address of pen; `transparent` shows them the client's, and needs the routes that they have now")
	}
	k.method(s, method, persistent, direct)
	return direct
}

func (k *keepalived) protocol(s *service, w *block) {
	switch strings.ToUpper(w.arg(1)) {
	case "UDP":
		s.udp = true
	case "TCP":
	default:
		k.notes.add(danger, w.at, w.subject(2), "pen balances TCP and UDP")
		return
	}
	k.markTranslated(w.at)
}

var schedulers = words("rr wrr lc wlc sed nq sh mh")

// method writes the service's balancing method and stickiness, and sets the servers' weights. method
// is the lb_algo line, or the virtual_server if it has none. persistent is the persistence_timeout
// line, or nil.
func (k *keepalived) method(s *service, method, persistent *block, direct bool) {
	if persistent != nil {
		k.markTranslated(persistent.at)
	}
	name := method.arg(1)
	if method == persistent || method.arg(0) == "virtual_server" {
		name = ""
	}
	var servers []*server
	for i := range s.servers {
		servers = append(servers, &s.servers[i])
		if name == "rr" || name == "lc" { // these only ask whether a weight is 0
			s.servers[i].weight = min(s.servers[i].weight, 1)
		}
	}
	weighted := differ(servers)
	if direct { // the server follows from the client's address
		if persistent == nil && name != "sh" && name != "" {
			k.notes.add(missing, method.at, "lb_algo "+name, "with dsr_if the server follows from the client's address")
		}
		weigh(servers, weighted)
		return
	}
	if persistent != nil {
		s.say(persistent.at, "tracking", cmp.Or(persistent.arg(1), "360"))
	} else if name != "sh" && name != "mh" {
		s.say(method.at, "sticky", "off")
	}
	if name != "" && !schedulers[name] {
		k.notes.add(danger, method.at, method.subject(2), "clients are spread over all servers now: `balance prio` uses them one after the other")
	}
	switch name {
	case "lc", "wlc", "sed", "nq", "fo", "ovf", "":
		s.say(method.at, "balance", "weight")
		weighted = true
	case "sh", "mh":
		s.say(method.at, "balance", "hash", "machine")
	default:
		switch {
		case weighted && persistent != nil:
			s.say(method.at, "balance", "hash", "machine")
		case weighted:
			s.say(method.at, "balance", "hash")
		}
	}
	weigh(servers, weighted)
}

// realServer adds a real_server or a sorry_server to the service.
func (k *keepalived) realServer(s *service, b *block) {
	port, err := strconv.ParseUint(b.arg(2), 10, 16)
	if _, bad := netip.ParseAddr(b.arg(1)); bad != nil || (err != nil && len(b.words) > 2) {
		k.notes.mistake(b.pos(1), "%s %s, expected an address and a port", b.arg(0), b.text(1))
		return
	}
	k.markTranslated(b.at)
	server := server{at: b.at, address: b.arg(1), port: int(port), weight: noWeight}
	if b.arg(0) == "sorry_server" {
		s.backup = &server
		return
	}
	for _, w := range b.inner {
		switch w.arg(0) {
		case "weight":
			n, err := strconv.Atoi(w.arg(1))
			if err != nil || n < 0 {
				k.notes.mistake(w.pos(1), "weight %q is not a number", w.arg(1))
				continue
			}
			server.weight = n
			k.markTranslated(w.at)
		case "uthreshold":
			server.max, _ = strconv.Atoi(w.arg(1))
			k.markTranslated(w.at)
		case "notify_up", "notify_down":
			if command, _ := k.hookCommand(w); command != "" {
				k.notes.add(missing, w.at, w.arg(0), "the program runs only on the node that serves, for at most 30 s, as pen's user, without capabilities or sudo, and the unit hides /root and /home")
				server.hooks = append(server.hooks, hook{w.at, strings.TrimPrefix(w.arg(0), "notify_"), command})
			}
		default:
			if !isCheck(w) && !inheritedByChecks[w.arg(0)] {
				k.treat(virtualWords, w)
			}
		}
	}
	s.servers = append(s.servers, server)
}
