package importer

import (
	"cmp"
	"strings"
)

// serverTLS holds the options of a server line for TLS to that server.
type serverTLS struct {
	tls                             bool
	verify, caFile, verifyHost, sni string
}

// tlsToServers writes the service's `ssl_servers` lines from the options of its first server, and
// reports the servers that differ.
func (h *haproxy) tlsToServers(s *service, servers []backendServer) {
	if len(servers) == 0 {
		return
	}
	b := servers[0]
	for _, o := range servers {
		if (o.tls || b.tls) && o.serverTLS != b.serverTLS {
			h.notes.add(danger, o.at, "ssl", "`ssl_servers` applies to all servers of a service: all get the first server's settings")
		}
	}
	if !b.tls {
		return
	}
	name, fixed := strings.CutPrefix(strings.TrimSuffix(b.sni, ")"), "str(")
	if !fixed {
		name = ""
	}
	if name = cmp.Or(b.verifyHost, name); name != "" {
		s.say(b.at, "ssl_servers_name", name)
	}
	if b.sni != "" && b.sni != "str("+name+")" {
		h.notes.add(danger, b.at, "sni", "all servers get the same SNI name, from `ssl_servers_name`")
	}
	if global := h.global.get("ssl-server-verify"); global != nil {
		b.verify = cmp.Or(b.verify, global.arg(1))
	}
	if b.verify == "none" {
		s.say(b.at, "ssl_servers", "insecure")
		return
	}
	s.say(b.at, "ssl_servers", "verify")
	if b.caFile != "" && b.caFile != "@system-ca" {
		s.say(b.at, "ssl_servers_ca_file", h.file("ca-base", b.caFile))
	}
	if name == "" {
		h.notes.add(danger, b.at, "ssl", "a server's certificate must now be valid for its address, or for the name that you give in `ssl_servers_name`")
	}
}
