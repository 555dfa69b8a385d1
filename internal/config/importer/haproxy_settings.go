package importer

import (
	"slices"
	"strconv"
	"strings"

	"pen/state"
)

// settings translates the settings of a frontend and its backend that say how connections are treated.
func (h *haproxy) settings(s *service, p, back *proxy) {
	if seconds, from := h.duration(back, "timeout connect"); from != nil {
		s.say(from.at, "timeout", strconv.Itoa(max(seconds, 1)))
	}
	h.idle(s, p, back)
	for _, pair := range [][2]string{{"maxconn", "conn_max"}, {"backlog", "backlog"}} {
		from := p.get(pair[0])
		if from == nil {
			continue
		}
		n, err := strconv.Atoi(from.arg(1))
		if err != nil {
			h.notes.mistake(from.pos(1), "%s %q is not a number", pair[0], from.arg(1))
		} else if n > 0 {
			s.say(from.at, pair[1], strconv.Itoa(max(n, map[string]int{"backlog": 50}[pair[0]])))
		}
	}
	if back.has("option tcpka") || back.has("option srvtcpka") {
		s.say(back.at, "keepalive")
	}
	if from := back.get("source"); from != nil {
		address, _, _ := splitAddress(from.arg(1))
		switch foreign := from.arg(2) == "usesrc"; {
		case foreign && strings.HasPrefix(from.arg(3), "client"):
			s.say(from.at, "transparent")
		case foreign:
			h.notes.add(missing, from.at, "usesrc", "servers see an address of this machine, see `source`, or with `transparent` the client's")
		case address != "0.0.0.0" && address != "":
			s.say(from.at, "source", address)
		}
	}
	if from := back.get("slowstart"); from != nil {
		if seconds, err := parseDuration(from.arg(1)); err != nil {
			h.notes.mistake(from.pos(1), "slowstart %v", err)
		} else if seconds > 0 {
			s.say(from.at, "slow_start", strconv.Itoa(seconds))
		}
	}
	if http, too := p.http(), back.http(); http || too {
		h.requestSettings(s, p, back)
		for _, one := range []*proxy{p, back} {
			if one.http() && !p.sharesConnections(back) {
				h.notes.add(needless, one.set["mode"].at, "mode http", "requests of one connection go to one server: with `http` and `http_reuse`, each request is balanced")
			}
		}
	}
}

// retries translates a backend's `retries`, or haproxy's default of 3. It writes nothing for a service
// without stickiness, since retries matter only where clients return to their servers.
func (h *haproxy) retries(s *service, back *proxy) {
	n, at := 3, back.at
	if from := back.get("retries"); from != nil {
		var err error
		if n, err = strconv.Atoi(from.arg(1)); err != nil {
			h.notes.mistake(from.pos(1), "retries %q is not a number", from.arg(1))
			return
		}
		at = from.at
	}
	if on := back.set["retry-on"]; n <= 0 ||
		len(s.servers) == 0 ||
		s.value("sticky") == "off" ||
		(on != nil && on.arg(1) == "none") {
		return
	}
	s.say(at, "retries", strconv.Itoa(min(n, state.MaxRetries)))
}

// queue lets clients wait while all servers are full. It sets the largest queue, since haproxy's queue
// is bounded only by maxconn.
func (h *haproxy) queue(s *service, back *proxy, servers []backendServer) {
	i := slices.IndexFunc(servers, func(b backendServer) bool { return b.max > 0 })
	if i < 0 {
		return
	}
	s.say(servers[i].at, "queue", strconv.Itoa(state.MaxQueue))
	s.limitQueue()
	h.notes.add(needless, servers[i].at, "maxconn of servers", "`queue` says how many clients may wait while all are full")
	for _, name := range []string{"timeout queue", "timeout connect"} {
		if seconds, from := h.duration(back, name); seconds > 0 {
			s.say(from.at, "queue_timeout", strconv.Itoa(seconds))
			return
		}
	}
}

// limitQueue sets `queue` to half of `conn_max`, if the service has both: a waiting client occupies a
// connection slot.
func (s *service) limitQueue() {
	if n, _ := strconv.Atoi(s.value("conn_max")); n > 0 && s.hasKeyword("queue") {
		s.lines[s.index("queue")].words = []string{"queue", strconv.Itoa(min(n-n/2, state.MaxQueue))}
	}
}

// duration returns a timeout of p in seconds, rounded up, and its line. The line is nil if the timeout
// is not set or is invalid.
func (h *haproxy) duration(p *proxy, name string) (int, *statement) {
	s := p.get(name)
	if s == nil {
		return 0, nil
	}
	seconds, err := parseDuration(s.arg(2))
	if err != nil {
		h.notes.mistake(s.pos(2), "%s %v", name, err)
		return 0, nil
	}
	if exact, _ := parseMicroseconds(s.arg(2)); exact != uint64(seconds)*1e6 {
		h.notes.add(needless, s.at, s.subject(3), "rounded up to whole seconds")
	}
	return seconds, s
}

// idle writes `idle_timeout` from haproxy's timeouts for client, server and tunnel. pen has one
// timeout for both directions, so it takes the longer: no connection ends sooner than with haproxy.
func (h *haproxy) idle(s *service, p, back *proxy) {
	client, from := h.duration(p, "timeout client")
	server, other := h.duration(back, "timeout server")
	tunnel, both := h.duration(back, "timeout tunnel")
	longest := max(client, server)
	if other != nil && server == longest {
		from = other
	}
	if p.http() && tunnel > longest && longest > 0 {
		h.notes.add(needless, both.at, "timeout tunnel", "a service has one idle_timeout, so this now applies to ordinary HTTP connections too")
	}
	if both != nil && (tunnel > longest || !p.http()) {
		longest, from = tunnel, both
	}
	if client != server && client > 0 && server > 0 && longest != tunnel {
		h.notes.add(needless, from.at, from.subject(2), "a connection has one idle_timeout for both directions: the longer timeout is used")
	}
	if longest > 0 {
		s.say(from.at, "idle_timeout", strconv.Itoa(longest))
	}
}

// proxyHeaders writes `proxy_out` if all servers get the same version of the PROXY header, and reports
// them if they differ. It also writes `resolve` if haproxy looks up a server's name again.
func (h *haproxy) proxyHeaders(s *service, servers []backendServer) {
	if i := slices.IndexFunc(servers, func(b backendServer) bool { return b.proxyOut != servers[0].proxyOut }); i >= 0 {
		h.notes.add(blocking, servers[i].at, "send-proxy", "all servers of a service get a PROXY header of one version, or none: here none does, so clients could send their own")
	} else if len(servers) > 0 && servers[0].proxyOut != "" {
		s.say(servers[0].at, "proxy_out", servers[0].proxyOut)
	}
	if i := slices.IndexFunc(servers, func(b backendServer) bool { return b.resolved }); i >= 0 {
		s.say(servers[i].at, "resolve", "10")
	}
}
