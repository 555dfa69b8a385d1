package importer

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// listener is where one service waits for clients.
type listener struct {
	from    *statement
	listen  string
	port    int
	further state.Ports // see joinPorts
	tls     bool
	proxied bool // clients send a PROXY header
	v6only  bool
	lines   []line // settings that belong to it

	verified []verifiedName
}

// bind stores a `bind` line, which is parsed only if its section is used.
func (p *proxy) bind(s *statement) { p.binds = append(p.binds, s) }

// boundRange is one address of a bind line, with the ports from listener.port to last.
type boundRange struct {
	listener
	host string // empty for a Unix socket
	last int
}

// at returns the listener for one port of the range.
func (r *boundRange) at(port int) listener {
	l := r.listener
	if r.host != "" {
		l.listen = fmt.Sprintf("%s:%d", r.host, port)
		l.port = port
	}
	return l
}

// ranges reads the bind lines of a section.
func (p *proxy) ranges() (all []boundRange) {
	for _, s := range p.binds {
		p.h.markTranslated(s.at)
		if len(s.words) < 2 {
			p.h.notes.mistake(s.pos(0), "bind without an address")
			continue
		}
		options, v6only := p.bindOptions(s), strings.Contains(s.text(2), "v6only")
		for address := range strings.SplitSeq(s.arg(1), ",") {
			if r, ok := p.address(s, address); ok {
				r.from = s
				r.tls = options.tls
				r.proxied = options.proxied
				r.lines = options.lines
				r.verified = options.verified
				r.v6only = r.host == "::" && v6only
				all = append(all, r)
			}
		}
	}
	return all
}

// address reads one address of a bind line, and reports whether pen can listen there.
func (p *proxy) address(s *statement, text string) (r boundRange, ok bool) {
	host, port, ok := splitAddress(text)
	switch {
	case !ok:
		p.h.notes.add(danger, s.at, s.subject(2), "pen listens only on TCP ports, UDP ports and Unix sockets")
		return r, false
	case strings.HasPrefix(host, "/"):
		r.listen = host
		return r, true
	case strings.Contains(text, "6@") && (host == "" || host == "*"):
		host = "::"
	case host == "" || host == "0.0.0.0":
		host = "*"
	}
	first, last, err := parsePorts(port)
	if err != nil {
		p.h.notes.mistake(s.pos(1), "bind %s: %v", text, err)
		return r, false
	}
	r.host = host
	r.port = first
	r.last = last
	return r, true
}

// eachPort makes a listener of each port of the ranges.
func (p *proxy) eachPort(ranges []boundRange) (all []listener) {
	for i, r := range ranges {
		switch s := r.from; {
		case len(all) > state.MaxServices && s == ranges[i-1].from: // the limit of services leaves no room for this line's further ranges
		case r.last-r.port >= state.MaxServices:
			p.h.notes.add(danger, s.at, s.subject(2), fmt.Sprintf("each port is a service, and the limit is %d services: `dsr_if` with `listen ADDRESS` forwards all ports", state.MaxServices))
			p.h.notes.add(needless, s.at, s.subject(2), fmt.Sprintf("`listen FIRST-LAST` gives one service up to %d ports, if they can share all settings and limits", state.MaxPorts))
		default:
			for port := r.port; port <= r.last; port++ {
				all = append(all, r.at(port))
			}
		}
	}
	return p.joinFamilies(all)
}

// joinFamilies merges a listener on all IPv4 addresses with the listener on all IPv6 addresses of the
// same port, and reports the IPv6-only listeners that remain.
func (p *proxy) joinFamilies(all []listener) []listener {
	for i := 0; i < len(all); i++ {
		port, isAny := strings.CutPrefix(all[i].listen, "*:")
		six := slices.IndexFunc(all, func(l listener) bool { return l.listen == ":::"+port })
		if isAny && six >= 0 && all[six].tls == all[i].tls && all[six].further == all[i].further {
			first, second := &all[min(i, six)], &all[max(i, six)]
			if !first.hasOptionsOf(second) {
				p.h.notes.add(blocking, second.from.at, "bind "+second.listen, fmt.Sprintf("IPv4 and IPv6 are one service, with the options of line %d", first.from.at.Line))
			}
			first.listen = ":::" + port
			first.v6only = false
			all = slices.Delete(all, max(i, six), max(i, six)+1)
		}
	}
	for _, l := range all {
		if l.v6only {
			p.h.notes.add(blocking, l.from.at, "v6only", "::: also accepts IPv4 clients: name an IPv6 address in `listen`")
		}
	}
	return all
}

func (l *listener) hasOptionsOf(other *listener) bool {
	return l.tls == other.tls &&
		l.proxied == other.proxied &&
		verifySame(l.verified, other.verified) &&
		slices.EqualFunc(l.lines, other.lines, func(a, b line) bool { return slices.Equal(a.words, b.words) })
}

// bindSettings are the options of a bind line in terms of pen.
type bindSettings struct {
	tls, proxied bool
	lines        []line
	verified     []verifiedName
}

// bindValued are the options of `bind` that take a value.
var bindValued = words("accept-netscaler-cip backlog expose-fd gid group id interface level maxconn mode mss name namespace nice process proto severity-output " +
	"shards tcp-ut thread uid user alpn ca-file ca-ignore-err ca-sign-file ca-sign-pass ca-verify-file ciphers ciphersuites crl-file crt crt-ignore-err crt-list " +
	"curves ecdhe npn ssl-max-ver ssl-min-ver tls-ticket-keys verify sigalgs client-sigalgs guid-prefix quic-cc-algo quic-socket default-crt label ocsp-update")

func words(text string) map[string]bool {
	m := map[string]bool{}
	for w := range strings.FieldsSeq(text) {
		m[w] = true
	}
	return m
}

func (p *proxy) bindOptions(s *statement) (b bindSettings) {
	say := func(words ...string) { b.lines = append(b.lines, line{s.at, words}) }
	var certificates []string
	verify, authority := "", ""
	authorities := map[string]string{} // by option
	forcesHTTP2 := false
	h := p.h
	for i := 2; i < len(s.words); i++ {
		option, value := s.arg(i), ""
		if bindValued[option] {
			i++
			if i >= len(s.words) {
				h.notes.mistake(s.pos(i-1), "bind: %s without a value", option)
				break
			}
			value = s.arg(i)
		}
		switch option {
		case "ssl":
			b.tls = true
		case "crt":
			certificates = append(certificates, h.certificate(s, value))
		case "default-crt":
			certificates = slices.Insert(certificates, 0, h.certificate(s, value))
		case "crt-list":
			paths, verified := h.certificateList(s, value, len(certificates) > 0)
			certificates = append(certificates, paths...)
			b.verified = append(b.verified, verified...)
		case "ca-file", "ca-verify-file":
			authority = h.file("ca-base", value)
			authorities[option] = authority
		case "verify":
			verify = verifyModes[value]
		case "ciphers":
			b.lines = append(b.lines, h.ciphers(s.at, value)...)
		case "ssl-min-ver", "ssl-max-ver", "no-tlsv12", "force-tlsv13", "no-tlsv13", "force-tlsv12", "force-tlsv11", "force-tlsv10", "force-sslv3":
			b.lines = append(b.lines, h.tlsVersions(s.at, option, value)...)
		case "v6only": // see joinFamilies
		case "accept-proxy":
			b.proxied = true
		case "backlog":
			say("backlog", value)
		case "maxconn":
			say("conn_max", value)
		case "alpn":
			say("ssl_alpn", value)
		case "no-alpn":
			if p.http() {
				say("ssl_alpn", "http/1.1")
			}
		case "npn":
			if strings.Contains(value, "h2") {
				h.notes.add(missing, s.at, option+" "+value, chosenByALPN)
			}
		case "proto":
			forcesHTTP2 = value == "h2"
		default:
			h.treat(bindTreatments, s, option)
		}
	}
	if forcesHTTP2 && (b.tls || !p.http()) { // without TLS, `http` recognizes HTTP/2 by its first bytes
		h.notes.add(missing, s.at, "proto h2", chosenByALPN)
	}
	if certificates != nil {
		b.lines = slices.Insert(b.lines, 0, line{s.at, append([]string{"ssl_certificate"}, certificates...)})
	}
	if verify != "" {
		say("ssl_client_certificate", verify)
		if authority != "" {
			say("ssl_ca_file", authority)
		}
		if len(authorities) == 2 && authorities["ca-file"] != authorities["ca-verify-file"] {
			h.notes.add(danger, s.at, "ca-file and ca-verify-file", "haproxy trusts both files, and `ssl_ca_file` has only the later one, so valid clients may be refused: join the files")
		}
	}
	return b
}

const chosenByALPN = "clients choose HTTP/2 in the TLS handshake: see `ssl_alpn`"

const ownSocket = "pen's umask sets a socket's permissions: see UMask= in its systemd unit"

// bindTreatments say how the untranslated options of `bind` are reported.
var bindTreatments = merged(
	protective("add ssl_crl_file to the service; it also admits the clients of a CA whose list is missing or outdated", "crl-file"),
	protective("clients that ask for another name get the certificate of the service", "strict-sni"),
	protective(ownSocket, "mode", "user", "group", "uid", "gid"),
	protective("pen listens on all interfaces of its own namespace: name an address in `listen`", "interface", "namespace"),
	dangerous("pen always rejects invalid certificates", "crt-ignore-err", "ca-ignore-err"),
	lost(noEqual, "transparent", "mss", "tcp-ut", "curves", "ecdhe", "tls-ticket-keys", "defer-accept", "tfo", "allow-0rtt"),
	lost(ownTLS, "ciphersuites"),
	unneeded(ownTLS, "no-tls-tickets", "prefer-client-ciphers"),
	unneeded(notNeeded, "v4v6", "no-sslv3", "no-tlsv10", "no-tlsv11", "id", "name", "nice", "process", "thread", "shards"),
)

// treat reports an untranslated option of a bind or a server as the table says, and an unknown one as
// a danger.
func (h *haproxy) treat(table map[string]treatment, s *statement, option string) {
	t, ok := table[option]
	if !ok {
		t = treatment{severity: danger, text: unknownWord}
	}
	h.notes.add(t.severity, s.at, option, t.text)
}

// tlsVersions translates an option that limits the TLS versions, and returns nil for any other option.
func (h *haproxy) tlsVersions(at config.Pos, option, version string) []line {
	switch {
	case option == "ssl-min-ver" && version == "TLSv1.3", option == "no-tlsv12", option == "force-tlsv13":
		return []line{{at, []string{"ssl_option", "no_tlsv1.2"}}}
	case option == "ssl-max-ver" && version == "TLSv1.2", option == "no-tlsv13", option == "force-tlsv12":
		return []line{{at, []string{"ssl_option", "no_tlsv1.3"}}}
	case strings.HasSuffix(option, "-ver") && version < "TLSv1.2", strings.HasPrefix(option, "force-"):
		h.notes.add(missing, at, option, "pen refuses clients that have neither TLS 1.2 nor 1.3")
	}
	return nil
}
