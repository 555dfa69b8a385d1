package importer

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// statsPage turns a section that has only the statistics page into `web`. It stays on loopback:
// any other address needs control_acl, which also opens the control port.
func (h *haproxy) statsPage(to *setup, p *proxy) {
	listeners := slices.DeleteFunc(p.eachPort(p.ranges()), func(l listener) bool { return l.port == 0 })
	if len(listeners) == 0 || slices.ContainsFunc(to.head, func(l line) bool { return l.words[0] == "web" }) {
		p.leaveOut(missing, "pen has one status page, at the TCP port of `web`")
		return
	}
	p.get("mode")
	first := listeners[0]
	to.head = append(to.head, line{first.from.at, []string{"web", strconv.Itoa(first.port)}})
	for _, l := range listeners {
		if at, _ := netip.ParseAddrPort(l.listen); (at.Addr().String() != "127.0.0.1" && !strings.HasPrefix(l.listen, "localhost:")) ||
			l.port != first.port ||
			l.tls {
			h.notes.add(missing, l.from.at, "bind "+l.listen, "the `web` page is on 127.0.0.1, without TLS: for other machines give it an address, a `control_acl` and a `web_certificate`")
		}
	}
	for _, s := range p.stats {
		h.markTranslated(s.at)
		if s.arg(1) == "auth" || s.arg(1) == "http-request" {
			h.notes.add(missing, s.at, s.subject(2), "the `web` page is open without a password: with `control_tokens` and `web_anonymous none`, "+
				"it asks for a token; see Tokens in monitoring.md")
		}
	}
	for _, r := range p.rules {
		if r.refuses || r.accepts {
			r.report(missing, "`control_acl` says who may see the `web` page")
		} else if r.to != p {
			r.report(missing, "the `web` port has /healthz and /readyz, but no custom responses")
		}
	}
	h.notes.add(needless, p.at, "stats", "the `web` page is at /, and has /metrics for Prometheus and /api/v1 for scripts")
	for _, n := range p.notes { // no server is behind this section
		if n.severity >= danger {
			n.severity = missing
		}
		h.notes.add(n.severity, n.at, n.subject, n.text)
	}
}

const pageIsForwarded = "requests for this page now go to the servers, if any, since pen serves it only on a separate port: "

// lostStatsPages reports the statistics pages that share their port with a service, whose servers now
// get the requests for them.
func (h *haproxy) lostStatsPages() {
	for _, p := range h.proxies {
		for _, s := range p.stats {
			switch {
			case !p.inFile || !p.http():
			case s.arg(0) != "stats":
				h.notes.add(missing, s.at, s.arg(2), pageIsForwarded+"add `metrics PORT`")
			default:
				h.notes.add(missing, s.at, "stats", pageIsForwarded+"add `web PORT`")
			}
		}
	}
}
