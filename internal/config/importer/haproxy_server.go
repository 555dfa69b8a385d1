package importer

import (
	"fmt"
	"strconv"
	"strings"
)

// backendServer is a server line with the options that count for it.
type backendServer struct {
	server
	serverTLS
	from         *statement
	destination  string // port as it was written: nothing, a number, or +N and -N
	emergency    bool   // a backup that must not be checked
	hasCookie    bool
	nonStick     bool
	proxyOut     string // version of the PROXY protocol
	checked      bool
	checkTLS     bool
	resolved     bool // haproxy looks up the server's name periodically
	checkPort    int
	interval     string
	fastInterval string // the interval while the check's result is changing
	rise, fall   int

	checkProxy        bool // checks begin with a PROXY header, at whichever port
	resetWhenDown     bool
	source, slowStart string
}

// serverValued are the options of `server` that take a value.
var serverValued = words("addr agent-addr agent-inter agent-port agent-send alpn ca-file check-alpn check-proto check-sni ciphers ciphersuites cookie crl-file crt " +
	"downinter error-limit fall fastinter id init-addr inter log-proto max-reuse maxconn maxqueue minconn namespace npn observe on-error on-marked-down " +
	"on-marked-up pool-low-conn pool-max-conn pool-purge-delay port proto proxy-v2-options redir resolve-net resolve-opts resolve-prefer resolvers rise " +
	"slowstart sni socks4 source ssl-max-ver ssl-min-ver tcp-ut track verify verifyhost weight ws usesrc log-bufsize pool-conn-name hash-key guid interface " +
	"curves sigalgs client-sigalgs tcp-md5sig init-state strict-maxconn-value")

// serverTreatments say how the untranslated options of `server` are reported.
var serverTreatments = merged(
	dangerous("pen does not send servers a client certificate or check theirs for revocation", "crt", "crl-file"),
	lost("`health_host` is the name in checks", "check-sni"),
	lost("with `http` servers get HTTP/1.1, and HTTP/2 for gRPC", "alpn", "npn"),
	dangerous("pen has no agent checks: take a server out with `penctl server NAME disable`", "agent-check", "agent-addr", "agent-port", "agent-inter", "agent-send"),
	dangerous("servers get what clients send, or with `http` HTTP/1.1 and gRPC", "proto"),
	dangerous("a server is checked at its own address", "addr"),
	dangerous(noAnswer, "redir"),
	dangerous("pen reaches servers directly", "socks4", "namespace", "check-via-socks4"),
	dangerous("a server's state depends only on its own checks and on connection failures", "track"),
	dangerous("connections to backup servers stay open when a server recovers: `penctl server NAME close` ends them", "on-marked-up"),
	lost("`pen --check` rejects a name that does not resolve, and so do `apply` and `reload`, "+
		"unless the service has `resolve` and one of its servers already has the name", "init-addr"),
	lost(noEqual, "observe", "on-error", "error-limit", "downinter", "resolve-net", "resolve-opts", "minconn", "maxqueue", "tcp-ut", "ssl-max-ver", "ssl-min-ver", "force-tlsv12", "force-tlsv13", "check-alpn"),
	lost(noEqual, "tfo", "allow-0rtt", "max-reuse", "pool-max-conn", "pool-purge-delay", "ciphers", "ciphersuites", "no-ssl-reuse", "no-tls-tickets"),
	unneeded(notNeeded, "no-agent-check", "id", "no-tfo", "pool-low-conn", "no-sslv3", "no-tlsv10", "no-tlsv11", "ssl-reuse", "tls-tickets"),
)

// serverLine is a server with the default-server lines that precede it.
type serverLine struct {
	*statement
	defaults []*statement
}

func (p *proxy) addServer(s *statement) {
	p.servers = append(p.servers, serverLine{s, p.defaultServers})
}

// followsClientPort reports whether a server's port depends on the one to which the client came.
func followsClientPort(s serverLine) bool {
	address := s.arg(2)
	if s.arg(0) == "server-template" {
		address = s.arg(3)
	}
	host, port, _ := splitAddress(address)
	return (port == "" && !strings.HasPrefix(host, "/") && !strings.HasPrefix(host, "_")) || strings.ContainsAny(port, "+-")
}

// backendServers parses the section's server lines, expands templates, and returns the servers that
// pen can use.
func (p *proxy) backendServers() (all []backendServer) {
	for _, line := range p.servers {
		s := line.statement
		p.h.markTranslated(s.at)
		if s.arg(1) == "dispatch" && len(p.servers) > 1 {
			p.h.notes.add(danger, s.at, "dispatch", "this address now shares the new clients with the other servers")
		}
		first, start, count, prefix := 2, 0, 1, ""
		if s.arg(0) == "server-template" {
			if start, count = p.templateRange(s); count == 0 {
				continue
			}
			first, prefix = 3, s.arg(1)
		}
		if len(s.words) <= first {
			p.h.notes.mistake(s.pos(0), "%s without a name or an address", s.arg(0))
			continue
		}
		b := backendServer{
			from: s,
			at:   s.at, name: s.arg(1), weight: noWeight,
			interval: "2s", rise: 2, fall: 3, // the defaults of haproxy
		}
		if !p.serverAddress(&b, s, first) {
			continue
		}
		for _, d := range line.defaults {
			p.h.markTranslated(d.at)
			b.options(p, d, 1)
		}
		b.options(p, s, first+1)
		if !p.discover(&b, prefix != "") {
			continue
		}
		for i := range count {
			if prefix != "" {
				b.name = fmt.Sprintf("%s%d", prefix, start+i)
			}
			all = append(all, b)
		}
	}
	return all
}

// templateRange reads N or FIRST-LAST of a server-template.
func (p *proxy) templateRange(s *statement) (first, count int) {
	low, high, isRange := strings.Cut(s.arg(2), "-")
	if !isRange {
		low, high = "1", low
	}
	first, err1 := strconv.Atoi(low)
	last, err2 := strconv.Atoi(high)
	if err1 != nil || err2 != nil || first < 0 || last < first || last-first >= 4096 {
		p.h.notes.mistake(s.pos(2), "server-template %q, expected a number of servers up to 4096", s.arg(2))
		return 0, 0
	}
	return first, last - first + 1
}

// serverAddress sets b's address and port from word i of s. It reports whether pen can use the
// address.
func (p *proxy) serverAddress(b *backendServer, s *statement, i int) bool {
	host, port, ok := splitAddress(s.arg(i))
	switch {
	case !ok:
		p.h.notes.add(danger, s.at, s.subject(i+1), "pen connects only to IP addresses, host names and Unix sockets")
		return false
	case host == "" || host == "0.0.0.0" || host == "*":
		p.h.notes.add(danger, s.at, s.subject(i+1), "pen connects to configured servers, not to the client's original destination")
		return false
	case strings.HasPrefix(host, "/"):
		host = p.h.serverPath(host)
	}
	b.address = host
	b.destination = port
	if number, err := strconv.Atoi(strings.TrimPrefix(port, "+")); port != "" && (err != nil || number > 65535 || number < -65535) {
		p.h.notes.mistake(s.pos(i), "server %s: %q is not a port", s.arg(1), port)
		return false
	}
	return true
}

// options applies the options of a `server` or `default-server` line, from word first on.
func (b *backendServer) options(p *proxy, s *statement, first int) {
	for i := first; i < len(s.words); i++ {
		option, value := s.arg(i), ""
		if serverValued[option] {
			i++
			if i >= len(s.words) {
				p.h.notes.mistake(s.pos(i-1), "server %s: %s without a value", b.name, option)
				return
			}
			value = s.arg(i)
		}
		number := func(to *int) {
			n, err := strconv.Atoi(value)
			if err != nil || n < 0 {
				p.h.notes.mistake(s.pos(i), "server %s: %s %q is not a number", b.name, option, value)
				return
			}
			*to = n
		}
		switch option {
		case "weight":
			number(&b.weight)
		case "maxconn":
			number(&b.max)
		case "cookie":
			b.hasCookie = true
		case "stick", "non-stick":
			b.nonStick = option == "non-stick"
		case "backup", "no-backup":
			b.backup = option == "backup"
		case "disabled", "enabled":
			b.maintained = option == "disabled"
		case "check", "no-check":
			b.checked = option == "check"
		case "no-send-proxy", "no-send-proxy-v2", "no-send-proxy-v2-ssl", "no-send-proxy-v2-ssl-cn":
			b.proxyOut = ""
		case "no-ssl", "no-check-ssl":
			b.tls, b.checkTLS = b.tls && option != "no-ssl", b.checkTLS && option == "no-ssl"
		case "check-ssl":
			b.checkTLS = true
		case "check-send-proxy", "no-check-send-proxy":
			b.checkProxy = option == "check-send-proxy"
		case "on-marked-down":
			b.resetWhenDown = value == "shutdown-sessions"
		case "port":
			number(&b.checkPort)
		case "inter":
			b.interval = value
		case "fastinter":
			b.fastInterval = value
		case "rise":
			number(&b.rise)
		case "fall":
			number(&b.fall)
		case "send-proxy":
			b.proxyOut = "v1"
		case "send-proxy-v2", "send-proxy-v2-ssl", "send-proxy-v2-ssl-cn":
			b.proxyOut = "v2"
			if option != "send-proxy-v2" {
				p.h.notes.add(missing, s.at, option, "check whether the servers need the TLS fields of the PROXY header: see `proxy_out`")
			}
		case "resolvers":
			b.resolved = true
		case "resolve-prefer":
			b.family = value
		case "ssl":
			b.tls = true
		case "verify":
			b.verify = value
		case "ca-file":
			b.caFile = value
		case "verifyhost":
			b.verifyHost = value
		case "sni":
			b.sni = value
		case "source":
			b.source = value
			p.set["source"] = &statement{at: s.at, words: []word{{text: "source"}, {text: value}}}
		case "usesrc":
			b.source += " " + value
			p.set["source"] = &statement{
				at:    s.at,
				words: []word{{text: "source"}, {}, {text: option}, {text: value}},
			}
		case "slowstart":
			b.slowStart = value
			p.set["slowstart"] = &statement{at: s.at, words: s.words[i-1 : i+1]}
		default:
			p.h.treat(serverTreatments, s, option)
		}
	}
}
