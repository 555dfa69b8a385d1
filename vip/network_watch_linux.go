package vip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/internal/host/neigh"
)

// A NetworkWatch monitors the segment of the virtual addresses: whether the gateway replies, and
// whether another machine has one of the addresses. It changes nothing. Its methods are safe for
// concurrent use.
type NetworkWatch struct {
	set     *atomic.Pointer[addressSet]
	gateway Gateway
	node    netip.Addr
	log     *slog.Logger
	wakeup  wait.Signal

	// Owned by Run.
	sockets           map[string]*linkSocket
	series            probeSeries
	beacon            time.Time
	refreshedAt       time.Time // when links and routes were last read
	links             []link
	kernelAddrs       []kernelAddr
	lastHolderRequest time.Time // when watchHolder last sent requests for the virtual addresses

	mu              sync.Mutex // guards what follows
	gatewayLink     link       // the interface on which the gateway is asked; only Run changes it
	tasks           ProbeTasks
	replies         gatewayReplies
	gatewayAddr     netip.Addr       // the gateway, or the neighbour that is asked instead
	gatewayMAC      net.HardwareAddr // the MAC that sent the last reply; nil: ask by broadcast
	noGatewayReason string           // why there is no gatewayAddr
	noRouter        bool             // there is no router: one of the neighbours is asked
	separateLink    bool             // see ProbeResult.SeparateLink
	ownMACs         []net.HardwareAddr
	ownLinks        []link // this machine's interfaces; replaced, never changed
	neighbours      neighbours
	claimed         time.Time
	by              net.HardwareAddr
	free            bool
	addressProbers  addressProbers
	repeatedProbes  ProbeRun
	holders         map[string]*holderPresence // by link
}

// NewNetworkWatch returns a NetworkWatch for the addresses of v. node is this node's cluster
// address.
func (v *VIP) NewNetworkWatch(g Gateway, node netip.Addr) *NetworkWatch {
	return &NetworkWatch{
		set:             &v.set,
		gateway:         g,
		node:            node,
		log:             v.log,
		holders:         map[string]*holderPresence{},
		wakeup:          wait.NewSignal(),
		sockets:         map[string]*linkSocket{},
		noGatewayReason: "the gateway",
	}
}

// SetTasks selects which requests and probes are sent from now on. It does not wait for them.
func (n *NetworkWatch) SetTasks(e ProbeTasks) {
	n.mu.Lock()
	same := n.tasks == e
	n.tasks = e
	n.mu.Unlock()
	if !same {
		n.wakeup.Send()
	}
}

// Result returns the current observations. It does not wait for the network.
func (n *NetworkWatch) Result() ProbeResult {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := ProbeResult{
		Asked:          n.noGatewayReason,
		Gateway:        time.Since(n.replies.answered) < maxSteadyGap,
		LastAnswer:     n.replies.answered,
		SteadySince:    n.replies.steadySince,
		NoRouter:       n.noRouter,
		Claimed:        n.claimed,
		ClaimedBy:      n.by.String(),
		Free:           n.free && n.tasks.Probe > 0,
		RepeatedProbes: n.repeatedProbes,
		LosslessSince:  n.replies.losslessSince,
		ProbedAgain:    n.addressProbers.again,
		SeparateLink:   n.separateLink,
	}
	switch {
	case n.gateway.None:
		s.NotRequired = true
		s.Gateway = true
		s.Asked = "the carrier"
	case n.noRouter:
		s.Asked = "a neighbour (no router is known)"
	case n.gatewayAddr.IsValid() && len(n.gateway.Addrs) > 1:
		s.Asked = "one of the gateways " + n.gateway.String()
	case n.gatewayAddr.IsValid():
		s.Asked = "the gateway " + n.gatewayAddr.String()
	}
	return s
}

// Run monitors the network until ctx ends.
func (n *NetworkWatch) Run(ctx context.Context) {
	defer n.close()
	tick := time.NewTicker(askEvery)
	defer tick.Stop()
	for {
		n.mu.Lock()
		e := n.tasks
		n.mu.Unlock()
		now := time.Now()
		wait := gatewayRetry
		switch e {
		case ProbeTasks{}:
			n.close()
			wait = time.Hour
		case ProbeTasks{WatchHolder: true}:
			wait = beaconEvery
			fallthrough
		default:
			n.refresh(now)
		}
		due := n.askGateway(e, now)
		n.sendProbes(e, now)
		n.watchHolder(e, now)
		if e.Probe > 0 {
			wait = min(wait, time.Until(n.series.next))
		}
		tick.Reset(max(min(wait, time.Until(due)), time.Millisecond))
		select {
		case <-ctx.Done():
			return
		case <-n.wakeup:
		case <-tick.C:
		}
	}
}

// refresh rereads links and routes, at most twice a second unless close is called in between.
func (n *NetworkWatch) refresh(now time.Time) {
	if now.Sub(n.refreshedAt) < 500*time.Millisecond {
		return
	}
	n.refreshedAt = now
	links, have, err := readKernel()
	if err != nil {
		n.fault(err)
		return
	}
	n.links = links
	n.kernelAddrs = have
	n.open()
	var routes, others []route
	if !n.gateway.None && len(n.gateway.Addrs) == 0 {
		if routes, others, err = readRoutes(); err != nil {
			n.fault(err)
			return
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	on, ask, err := n.currentGateway(routes)
	n.gatewayLink = on
	n.ownLinks = links
	n.separateLink = len(separateLinks(n.node, n.set.Load().targets, links, have)) > 0
	n.ownMACs = n.ownMACs[:0]
	for _, l := range links {
		n.ownMACs = append(n.ownMACs, l.MAC)
	}
	n.useGateway(ask, err, others)
}

// useGateway applies the result of currentGateway; others are the routes other than default routes.
// The last reply stays valid whoever is asked next, since it has shown that this node was connected.
// It is called with mu held.
func (n *NetworkWatch) useGateway(ask netip.Addr, err error, others []route) {
	hadRouter := !n.noRouter && n.gatewayAddr.IsValid()
	n.noRouter = errors.Is(err, ErrNoGateway)
	if n.noRouter {
		n.gatewayLink = n.firstLink()
		if hadRouter {
			n.neighbours.observe(n.gatewayAddr, true) // the router may well outlast its default route
		}
		for _, r := range others {
			if r.Link == n.gatewayLink.Index {
				n.neighbours.observe(r.Gateway, true) // the next hop of any route is likely to reply
			}
		}
		ask = n.neighbours.current()
	}
	if ask != n.gatewayAddr && !slices.Contains(n.gateway.Addrs, ask) {
		n.gatewayMAC = nil
		n.replies.unanswered = 0
	}
	n.gatewayAddr, n.noGatewayReason = ask, errorText(err)
}

// firstLink returns the interface of the first virtual address whose interface exists.
func (n *NetworkWatch) firstLink() link {
	for _, t := range n.set.Load().targets {
		if i := slices.IndexFunc(n.links, func(l link) bool { return l.Name == t.Link }); i >= 0 {
			return n.links[i]
		}
	}
	return link{}
}

func (n *NetworkWatch) fault(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gatewayAddr, n.noGatewayReason, n.noRouter = netip.Addr{}, err.Error(), false
}

// open keeps a linkSocket open on each interface of the virtual addresses, where possible, and closes
// the other linkSockets.
func (n *NetworkWatch) open() {
	for name, s := range n.sockets {
		if !slices.ContainsFunc(n.set.Load().targets, func(t target) bool { return t.Link == name }) {
			s.close()
			delete(n.sockets, name)
		}
	}
	for _, t := range n.set.Load().targets {
		i := slices.IndexFunc(n.links, func(l link) bool { return l.Name == t.Link })
		s := n.sockets[t.Link]
		if s != nil && i >= 0 && s.link.Index == n.links[i].Index {
			s.link = n.links[i] // replies to probes from a former MAC would not arrive
			continue
		}
		if s != nil {
			s.close()
			delete(n.sockets, t.Link)
		}
		if i < 0 {
			continue
		}
		// Listen for both IPv4 and IPv6: the gateway's family may differ from the virtual address's.
		s, err := openLinkSocket(n.links[i], true, true, n.onFrame)
		if err != nil {
			n.log.Warn("no sockets to look at the network", "iface", t.Link, "err", err)
			continue
		}
		n.sockets[t.Link] = s
	}
}

// close closes the sockets, so that frames no longer wake this process.
func (n *NetworkWatch) close() {
	for name, l := range n.sockets {
		l.close()
		delete(n.sockets, name)
	}
	n.refreshedAt = time.Time{}
}

// onFrame handles a received ARP or neighbour discovery frame.
func (n *NetworkWatch) onFrame(on string, frame []byte, at time.Time) {
	m, _ := neigh.Parse(frame)
	addr, mac, claims, seeks := m.Sender, m.MAC, m.Claims(), m.Probes()
	if seeks {
		addr = m.Target
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if (!claims && !seeks) || slices.ContainsFunc(n.ownMACs, func(m net.HardwareAddr) bool { return equalMAC(m, mac) }) {
		return
	}
	ours := slices.Contains(n.set.Load().addrs, addr)
	if claims {
		n.recordClaim(on, addr, mac, at)
	}
	switch {
	case seeks && ours:
		n.onAddressProbe(on, mac, addr, at)
	case seeks:
	case ours:
		n.claimed = at
		n.by = mac
		if run, ok := n.addressProbers.recordClaim(mac, at); ok {
			n.repeatedProbes = run
		}
		n.wakeup.Send()
	default:
		answers := m.Reply && slices.ContainsFunc(n.ownMACs, func(own net.HardwareAddr) bool { return equalMAC(own, m.To) })
		if n.noRouter && on == n.gatewayLink.Name {
			n.neighbours.observe(addr, answers)
		}
		if answers && (addr == n.gatewayAddr || slices.Contains(n.gateway.Addrs, addr)) {
			n.replies.onReply(at)
			n.gatewayAddr = addr
			n.gatewayMAC = mac
		}
	}
}
