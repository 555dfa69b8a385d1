package importer

import (
	"net/netip"
	"slices"
	"strings"

	"pen/state"
)

// To end TLS for only some names, haproxy connects to itself: a TCP frontend routes by SNI, and one of its
// backends leads to a second frontend that has the certificates. pen does both in one service.

// abstractPath stands for abns@, so that such a socket is read like any other until the two frontends are
// joined.
const abstractPath = "/abns@"

// findInnerFrontends marks each frontend that ends the TLS of another one's clients, and the backend that
// leads there. The client's address must come along in a PROXY header.
func (h *haproxy) findInnerFrontends() {
	for _, inner := range h.proxies {
		if len(inner.binds) != 1 || !inner.binds[0].hasWord("ssl") || !inner.binds[0].hasWord("accept-proxy") {
			continue
		}
		bind := inner.binds[0]
		for _, back := range h.proxies {
			if len(back.servers) != 1 || len(back.ruleLines) > 0 || !h.isPrivateLink(back.servers[0].arg(2), bind.arg(1)) {
				continue
			}
			back.inner = inner
			inner.isInner = true
		}
	}
	for _, back := range h.proxies {
		if back.inner != nil {
			back.servers[0].words[2].readAsPath()
			back.inner.binds[0].words[1].readAsPath()
		}
	}
}

func (s *statement) hasWord(text string) bool {
	return slices.ContainsFunc(s.words, func(w word) bool { return w.text == text })
}

func (w *word) readAsPath() {
	if name, ok := strings.CutPrefix(w.text, "abns@"); ok {
		w.text = abstractPath + name
	}
}

// isPrivateLink reports whether a server's address is that of a bind line, which no other machine can reach.
func (h *haproxy) isPrivateLink(server, bind string) bool {
	if strings.HasPrefix(server, "abns@") {
		return server == bind
	}
	host, port, ok := splitAddress(server)
	boundHost, boundPort, _ := splitAddress(bind)
	if strings.HasPrefix(host, "/") {
		return ok && h.serverPath(host) == boundHost
	}
	addr, _ := netip.ParseAddr(host)
	return addr.IsLoopback() && host == boundHost && port == boundPort
}

// serverPath returns the path of a server's socket, which haproxy takes as relative to its chroot.
func (h *haproxy) serverPath(path string) string {
	if strings.HasPrefix(path, abstractPath) || !h.global.has("chroot") {
		return path
	}
	return h.file("chroot", "."+path)
}

// joinFrontends lets each inner frontend listen in place of its outer one, if every client then gets what it
// got before. Otherwise withoutItself reports the pair.
func (h *haproxy) joinFrontends(to *setup) {
	for _, link := range slices.Clone(to.services) {
		if link.inner == nil {
			continue
		}
		outers := to.routingTo(link)
		i := slices.IndexFunc(to.services, func(s *service) bool { return s.listen != "" && s.at == link.inner.binds[0].at })
		if len(outers) != 1 || i < 0 || !to.isOnlyLink(link) {
			continue
		}
		outer, inner := outers[0], to.services[i]
		routes, isExact := joinedRoutes(outer, link, inner)
		if !isExact || !canJoin(outer, link, inner) {
			continue
		}
		inner.lines = slices.DeleteFunc(inner.lines, func(l line) bool { return l.words[0] == "proxy_in" || outer.hasKeyword(l.words[0]) })
		inner.lines = append(inner.lines, outer.lines...)
		inner.listen = outer.listen
		inner.further = outer.further
		inner.routes = routes
		to.services = slices.DeleteFunc(to.services, func(s *service) bool { return s == outer || s == link })
		h.notes.add(needless, inner.at, "bind", "this frontend now listens in place of the one that led here, and passes the other names through")
	}
}

func (s *setup) routingTo(target *service) []*service {
	return slices.DeleteFunc(slices.Clone(s.services), func(from *service) bool {
		return !slices.ContainsFunc(from.routes, func(r route) bool { return r.to == target })
	})
}

func (s *setup) isOnlyLink(link *service) bool {
	return !slices.ContainsFunc(s.services, func(other *service) bool { return other != link && other.inner == link.inner })
}

// canJoin reports whether the three services have only lines that mean the same in one.
func canJoin(outer, link, inner *service) bool {
	return !slices.ContainsFunc([]string{"http", "ssl_certificate"}, outer.hasKeyword) &&
		!slices.ContainsFunc([]string{"client_acl", "ssl_servers"}, link.hasKeyword) &&
		!slices.ContainsFunc([]string{"client_acl", "ssl_client_certificate", "path", "auth"}, inner.hasKeyword) &&
		link.hasKeyword("proxy_out") &&
		len(link.servers) == 1 &&
		link.servers[0].max == 0 &&
		inner.value("proxy_in") == "0"
}

// joinedRoutes returns the routes of inner, and those of outer that do not lead to link as passthrough.
func joinedRoutes(outer, link, inner *service) (all []route, isExact bool) {
	for _, r := range inner.routes {
		first := outer.routeFor(r.name())
		isEnded := first != nil && first.to == link
		switch {
		case r.pattern == anyName && !isEnded: // each ended name gets a route below
		case !isEnded, r.closesPathOfManyNames():
			return nil, false
		default:
			all = append(all, r)
		}
	}
	if outer.routeFor(anyName) == nil { // the other names would be ended, and were closed
		return nil, false
	}
	for _, r := range outer.routes {
		switch ended := inner.routeFor(r.pattern); {
		case r.to != link:
			r.passthrough = true
			all = append(all, r)
		case ended == nil || inner.hasWiderPathRoute(r.pattern):
			return nil, false
		case ended.pattern != r.pattern:
			all = append(all, route{at: r.at, pattern: r.pattern, to: ended.to, strip: ended.strip, prefix: ended.prefix})
		}
	}
	return all, true
}

// routeFor returns the route without a path that takes the hosts of a pattern's name, or nil.
func (s *service) routeFor(name string) (best *route) {
	for i, r := range s.routes {
		switch {
		case r.pattern == name:
			return &s.routes[i]
		case r.pattern != r.name() || !state.NameMatches(r.pattern, name):
		case best == nil || state.CompareNames(r.pattern, best.pattern) < 0:
			best = &s.routes[i]
		}
	}
	return best
}

// closesPathOfManyNames reports whether the route refuses requests that a passthrough might hide.
func (r route) closesPathOfManyNames() bool {
	return r.pattern != r.name() && strings.Contains(r.name(), "*") && (r.to.hasKeyword("respond") || r.to.hasKeyword("client_acl"))
}

// hasWiderPathRoute reports whether a new route for the name would hide a route by path.
func (s *service) hasWiderPathRoute(name string) bool {
	return slices.ContainsFunc(s.routes, func(r route) bool {
		return r.pattern != r.name() && r.name() != name && state.NameMatches(r.name(), name)
	})
}
