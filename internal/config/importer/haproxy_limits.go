package importer

import (
	"slices"
	"strconv"
)

// haproxy counts connections for a process, a frontend and a server, through whichever port they
// came. pen counts them for each service.

// splitLimits reports limits that several services now have each for itself.
func (h *haproxy) splitLimits() {
	for _, p := range h.proxies {
		if s := p.set["maxconn"]; s != nil && p.asFrontend > 1 {
			h.notes.add(missing, s.at, "maxconn", "each port is a service with a `conn_max` of its own, so together they take more: divide the limit among them")
		}
		if p.asBackend < 2 {
			continue
		}
		if s := p.set["cookie"]; s != nil && p.http() {
			h.notes.add(danger, s.at, "cookie", "several services have these servers, and a `cookie` is valid in one: give the servers one service; "+
				"replace a copy that restricts a path, and its route, by `path PATH client_acl LIST` there, and give other listeners `route * SERVICE`")
		}
		for _, at := range p.limited {
			h.notes.add(missing, at, "maxconn of servers", "several services have this server, and each counts its `max` separately, so the server may get more: divide the limit among them")
		}
	}
}

// globalLimit translates the maxconn of the process. That is possible for a single service.
func (h *haproxy) globalLimit(to *setup) {
	from := h.global.get("maxconn")
	if from == nil {
		return
	}
	limit, err := strconv.Atoi(from.arg(1))
	if err != nil || limit < 0 {
		h.notes.mistake(from.pos(1), "maxconn %q is not a number", from.arg(1))
		return
	}
	room := limit
	for _, s := range to.services {
		if n, _ := strconv.Atoi(s.value("conn_max")); n > 0 && n <= room {
			room -= n
		} else {
			room = -1
		}
	}
	switch {
	case limit == 0 || room >= 0:
		h.notes.add(needless, from.at, "maxconn", "the limits of the services add up to no more than this")
	case len(to.services) == 1:
		s := to.services[0]
		s.lines = slices.DeleteFunc(s.lines, func(l line) bool { return l.words[0] == "conn_max" })
		s.say(from.at, "conn_max", strconv.Itoa(limit))
		s.limitQueue()
	default:
		h.notes.add(missing, from.at, "maxconn", "pen has no limit for all services together: give each a `conn_max`, or it gets a share of the node's memory and open files")
	}
}
