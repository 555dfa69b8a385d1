package proxy

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/localports"
	"pen/state"
)

// sources knows from which virtual addresses this node connects to servers.
type sources struct {
	current atomic.Pointer[sourceTable] // never nil
	mu      sync.Mutex                  // held while the sourceTable is replaced

	onNodes  atomic.Pointer[map[netip.Addr]bool] // addresses on the cluster's nodes, see Proxy.SetOnNodes
	unshared atomic.Pointer[[]netip.Prefix]      // this machine's subnets without another node, see Proxy.SetOnNodes

	foreignUDPPorts atomic.Int64 // how many local ports the flows of draining nodes have
}

// sourceTable has the virtual addresses, and says which of them `survive` uses as the source address
// towards each server. It is immutable.
type sourceTable struct {
	virtual []netip.Addr
	towards map[netip.Addr]netip.Addr // the virtual source by server address; zero: there is none
}

// sourceRefresh is how often the source addresses for `survive` are determined again, to follow changes
// of the machine's routes and addresses.
const sourceRefresh = 10 * time.Second

// isVirtual reports whether a is a virtual address. Unlike Options.isVirtual it needs no lock.
func (s *sources) isVirtual(a netip.Addr) bool {
	return slices.Contains(s.current.Load().virtual, a.Unmap())
}

// SetOnNodes says which addresses are on a node of the cluster, or in a container on one. While that
// node is the holder, packets from these addresses to a virtual address never leave it, nor pass its
// kernel path. So `survive` chooses no virtual source towards them, and their connections are not
// promoted. unshared are this machine's subnets in which no other node has an address. The caller must
// not change addrs or unshared afterwards.
func (p *Proxy) SetOnNodes(addrs map[netip.Addr]bool, unshared ...netip.Prefix) {
	p.engine.sources.onNodes.Store(&addrs)
	p.engine.sources.unshared.Store(&unshared)
}

// isBehindThisNode reports whether a client sends from a virtual address, or is in a subnet that no
// other holder would have, as a container is. For TCP the kernel path finds that out by itself.
func (s *sources) isBehindThisNode(client netip.AddrPort) bool {
	all := s.unshared.Load()
	return s.isVirtual(client.Addr()) || (all != nil && slices.ContainsFunc(*all, func(subnet netip.Prefix) bool {
		return subnet.Contains(client.Addr().Unmap()) && !slices.ContainsFunc(s.current.Load().virtual, subnet.Contains)
	}))
}

func (s *sources) isOnNode(peer netip.AddrPort) bool {
	all := s.onNodes.Load()
	return all != nil && (*all)[peer.Addr().Unmap()]
}

// ServersOfVirtualSources returns the addresses of the servers whose connections may come from a
// virtual address, by `survive` or by `source`.
func ServersOfVirtualSources(view *state.View, virtual []netip.Addr) (all []netip.Addr) {
	for _, sv := range view.Services {
		if sv.Survive || slices.Contains(virtual, sv.Source) {
			all = append(all, serverAddrs(sv)...)
		}
	}
	return all
}

// configure finds the source addresses for the servers in view, unless they are known.
func (s *sources) configure(view *state.View, virtual []netip.Addr) {
	next := &sourceTable{virtual: virtual, towards: map[netip.Addr]netip.Addr{}}
	for _, sv := range view.Services {
		for _, server := range serversForSurvival(sv) {
			next.towards[server] = netip.Addr{}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.current.Load()
	if !slices.Equal(old.virtual, virtual) ||
		!maps.EqualFunc(old.towards, next.towards, func(_, _ netip.Addr) bool { return true }) {
		s.resolve(next)
	}
}

// serversForSurvival returns the addresses of the servers for which survive chooses the source.
func serversForSurvival(sv *state.Service) []netip.Addr {
	if !sv.Survive || sv.Source.IsValid() || sv.Transparent {
		return nil
	}
	return serverAddrs(sv)
}

func serverAddrs(sv *state.Service) (all []netip.Addr) {
	add := func(server *state.Server) {
		if server != nil && server.HasIP() {
			all = append(all, server.IP)
		}
	}
	for i := range sv.Servers {
		add(&sv.Servers[i])
	}
	add(sv.Emergency)
	add(sv.Abuse)
	return all
}

// resolve finds the source address for each server in next, and makes next the current table. The
// caller holds mu.
func (s *sources) resolve(next *sourceTable) {
	if len(next.towards) > 0 && len(next.virtual) > 0 {
		networks, old := ownNetworks(), s.current.Load()
		for server := range next.towards {
			source, known := sourceAmong(next.virtual, networks, server)
			if !known && slices.Contains(next.virtual, old.towards[server]) {
				// The look-up has failed, so the old source stays: the process may be out of
				// descriptors, or a link down for the moment.
				source = old.towards[server]
			}
			next.towards[server] = source
		}
	}
	s.current.Store(next)
}

// refresh follows changes of the machine's routes and addresses until ctx ends.
func (s *sources) refresh(ctx context.Context) {
	for wait.Sleep(ctx, sourceRefresh) {
		s.mu.Lock()
		old := s.current.Load()
		s.resolve(&sourceTable{virtual: old.virtual, towards: maps.Clone(old.towards)})
		s.mu.Unlock()
	}
}

// SourceTowards returns the virtual address from which a service with survive connects to server: the
// first one in the network through which this machine reaches it. It returns the zero Addr if there is
// none, or if the server is on this machine. No packet is sent.
func SourceTowards(virtual []netip.Addr, server netip.Addr) netip.Addr {
	source, _ := sourceAmong(virtual, ownNetworks(), server)
	return source
}

func sourceAmong(virtual []netip.Addr, networks []netip.Prefix, server netip.Addr) (source netip.Addr, known bool) {
	route, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(server, 9)))
	if err != nil {
		return netip.Addr{}, false
	}
	defer route.Close()
	own := route.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	at := slices.IndexFunc(networks, func(n netip.Prefix) bool { return n.Addr() == own })
	if at < 0 {
		return netip.Addr{}, false
	}
	local := slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Addr() == server.Unmap() })
	if i := slices.IndexFunc(virtual, networks[at].Contains); i >= 0 && !local {
		source = virtual[i]
	}
	return source, true
}

// ownNetworks returns this machine's addresses with the lengths of their prefixes.
func ownNetworks() (all []netip.Prefix) {
	addrs, _ := net.InterfaceAddrs() // an error counts as having no addresses
	for _, a := range addrs {
		if network, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, network)
		}
	}
	return all
}

// survivalSource returns the source address for a connection to v: the `source` setting, or the
// virtual address that `survive` chooses so that the connection can outlive this node. The zero Addr
// means the machine's own address or, with `transparent`, the client's.
func (s *sources) survivalSource(settings *state.Settings, v *backend.Server) netip.Addr {
	if !settings.Survive || settings.Source.IsValid() || settings.Transparent || s.isOnNode(v.Addr()) {
		return settings.Source
	}
	return s.current.Load().towards[v.Addr().Addr()]
}

// A dialPlan says from where a connection to a server is made.
type dialPlan struct {
	server   *backend.Server
	to       netip.AddrPort // the address of the server, or of its health check
	source   netip.Addr     // zero: the machine's own address or, with `transparent`, the client's
	udp      bool
	survives bool // the service has survive

	randomPort bool // the source port must be unpredictable, as for DNS
}

// fromLocalAddr calls connect with one source port after another, until the port is not in use. Port 0
// leaves the choice to the kernel. It reports false if it has run out of ports on a virtual source
// address, except that a node whose reserved block of ports is used up connects without that address.
func (e *engine) fromLocalAddr(p dialPlan, now time.Time, connect func(source netip.Addr, port uint16) (inUse bool)) bool {
	ports, source := e.localPorts.Current(now), p.source.Unmap()
	if source.IsValid() &&
		source.Is4() == p.to.Addr().Is4() &&
		ports.Count > 0 &&
		e.sources.isVirtual(source) &&
		(p.survives || e.sharedPorts.InUse()) {
		flow := inet.Flow{Local: netip.AddrPortFrom(source, 0), Remote: plainAddrPort(p.to), UDP: p.udp}
		try := func(port uint16) bool { return connect(source, port) }
		var outcome localports.Outcome
		if p.randomPort {
			outcome = e.sharedPorts.ConnectAtRandom(ports, flow, try)
		} else {
			outcome = e.sharedPorts.Connect(ports, flow, p.server.Conns(), try)
		}
		if outcome != localports.BlockExhausted {
			return outcome == localports.Found
		}
		e.logSourceUnavailable(source, errBlockExhausted)
		// The virtual source is given up: after the addresses have moved, the successor forwards only
		// packets for the ports that are reserved for this node.
		p.source = netip.Addr{}
	}
	if p.udp {
		connect(p.source, 0)
		return true
	}
	p.server.FromLocalPort(ports, now, func(port uint16) bool { return connect(p.source, port) })
	return true
}

// plainAddrPort returns a in the form that inet.Flow uses: unmapped, and without a zone.
func plainAddrPort(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

// logSourceUnavailable warns that the source address cannot be used, unless the previous such warning
// was about the same address.
func (e *engine) logSourceUnavailable(source netip.Addr, err error) {
	if last := e.loggedSource.Swap(&source); last == nil || *last != source {
		e.log.Warn("cannot use the source address, connecting without it", "source", source, "err", err)
	}
}

// logNotTransparent counts a connect that could not use the client's address despite transparent.
// It logs once per server, since the cause is usually the same for all its clients.
func (f *frontend) logNotTransparent(v *backend.Server, client netip.Addr, err error) {
	f.notTransparent.Add(1)
	if v.NoteNotTransparent() {
		f.log.Warn("the server sees this machine's address and not the client's", "service", f.name, v.Attrs(), "client", client, "err", err)
	}
}
