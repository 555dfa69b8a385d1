package simulation

import (
	"crypto/tls"
	"net/netip"
	"slices"
	"time"

	"pen/internal/base/inet"
)

var virtual = []netip.Addr{netip.MustParseAddr("10.0.0.10"), netip.MustParseAddr("10.0.0.11")}

// localService has `serve_standby`.
var localService = netip.MustParseAddrPort("127.0.0.1:80")

// entries returns the nodes that get and accept the clients' packets for an address. There are
// several with anycast, and in a split.
func (s *site) entries(a netip.Addr) []*machine {
	accepts := func(m *machine) bool { return m.holds() && m.has(a) && !m.isolated }
	if s.is("exec") {
		return s.all(func(m *machine) bool { return accepts(m) && s.provider[a] == m })
	}
	return s.all(func(m *machine) bool { return accepts(m) && m.answers() })
}

// carrier reports whether the packets of a flow reach m, directly or through the holder, and
// whether it may reply.
func (s *site) carrier(m *machine, f inet.Flow) bool {
	return m.holds() && slices.ContainsFunc(s.entries(f.Local.Addr()), func(entry *machine) bool {
		if forward, ok := entry.forwards[f]; ok {
			return forward.to == m && entry.hears(m)
		}
		return entry == m
	})
}

// flow returns a client's connection as its node sees it.
func (c *socket) flow() inet.Flow { return inet.Flow{Local: c.remote, Remote: c.local} }

// dialThrough connects a client, which is in another subnet, through a node. It returns nil if that fails.
func (k *stack) dialThrough(m *machine, to netip.AddrPort) *socket {
	if listener := m.tcp[to]; listener != nil && !m.noRoute {
		return k.connect(listener)
	}
	return nil
}

const clientTimeout = 100 * time.Millisecond

// exchange puts a request into one socket, and returns the reply that c gets, see servers.reply.
func exchange(into *socket, from netip.AddrPort, c *socket) (reply netip.AddrPort) {
	into.deliver(packet{from: from, data: []byte(from.String())})
	c.deadline = time.Now().Add(clientTimeout)
	if p, err := c.next(); err == nil {
		reply, _ = netip.ParseAddrPort(string(p.data))
		c.inbox = nil
	}
	return reply
}

// A session is a TCP connection or a UDP flow that has been answered.
type session struct {
	*socket
	reply netip.AddrPort
}

// openSession returns a client's TCP session through a node, or nil.
func (k *stack) openSession(m *machine, to netip.AddrPort) *session {
	c := k.dialThrough(m, to)
	if c == nil {
		return nil
	}
	if reply := exchange(c.peer, c.local, c); reply.IsValid() {
		return &session{c, reply}
	}
	c.close()
	return nil
}

// openFlow returns a UDP session through a node, or nil.
func (s *site) openFlow(m *machine) *session {
	at := netip.AddrPortFrom(virtual[0], 90)
	c, _ := s.clients.bind(s.clients.udp, netip.AddrPort{}, at, true)
	if reply := exchange(m.udp[at], c.local, c); reply.IsValid() {
		return &session{c, reply}
	}
	c.close()
	return nil
}

// serverThrough returns the server that a new client gets through a node; invalid: none.
func (s *site) serverThrough(m *machine, a netip.Addr) netip.Addr {
	c := s.clients.openSession(m, netip.AddrPortFrom(a, 80))
	if c == nil {
		return netip.Addr{}
	}
	c.close()
	return c.reply.Addr()
}

func (s *site) isServed(a netip.Addr) bool {
	return slices.ContainsFunc(s.entries(a), func(m *machine) bool { return s.serverThrough(m, a).IsValid() })
}

// openSessions opens a connection through each node that serves, and a flow with `survive`.
func (s *site) openSessions() {
	for _, m := range s.entries(virtual[0]) {
		if c := s.clients.openSession(m, netip.AddrPortFrom(virtual[0], 80)); c != nil {
			s.sessions = append(s.sessions, c)
		}
		if s.is("survive") && m.reachesServers() {
			if c := s.openFlow(m); c != nil {
				s.sessions = append(s.sessions, c)
			}
		}
	}
}

// works reports whether a session still carries data. In a flow the server sends, since a client's
// datagram would open a new one.
func (c *session) works() bool {
	s := c.site
	if !c.datagrams {
		return s.carrier(c.peer.machine, c.flow()) && exchange(c.peer, c.local, c.socket).IsValid()
	}
	return s.any(func(m *machine) bool {
		return s.carrier(m, inet.Flow{Local: c.reply, Remote: streamServer, UDP: true}) && exchange(m.udp[c.reply], streamServer, c.socket).IsValid()
	})
}

// dropBroken closes the sessions that do not work, and returns them.
func (s *site) dropBroken() (broken []*session) {
	s.sessions = slices.DeleteFunc(s.sessions, func(c *session) bool {
		if c.works() {
			return false
		}
		if s.sleep(clientTimeout); c.works() { // a retransmission, in case a transfer was under way
			return false
		}
		c.close()
		broken = append(broken, c)
		return true
	})
	return broken
}

// hasCertificate reports whether a node shows a certificate that has not expired.
func (s *site) hasCertificate(m *machine) (valid bool) {
	if c := s.clients.dialThrough(m, netip.AddrPortFrom(virtual[0], 443)); c != nil {
		defer c.close()
		c.deadline = time.Now().Add(clientTimeout)
		conn := tls.Client(c, &tls.Config{ServerName: "shop.test", InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
		s.unlocked(func() {
			valid = conn.Handshake() == nil && time.Now().Before(conn.ConnectionState().PeerCertificates[0].NotAfter)
		})
	}
	return valid
}
