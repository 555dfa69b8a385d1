//go:build linux

package topology

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	nodes       = 3
	ipv4Streams = 28
	ipv6Streams = 12
)

// place is where a client or a server runs.
type place string

const (
	lan       place = "lan"       // a client on the nodes' segment
	routed    place = "routed"    // a client behind a router
	nat       place = "nat"       // the router masquerades it
	tunnel    place = "tunnel"    // the router has an MTU of 1400 for it
	container place = "container" // a client that a node masquerades
	program   place = "program"   // a client on a node

	machine   place = "machine"    // a server on a machine of its own
	nodeFront place = "node-front" // a server on a node, at the address in `peers`
	nodeBack  place = "node-back"  // a server on a node, at its address on the servers' network
)

func (p place) onNode() bool {
	return p == container || p == program || p == nodeFront || p == nodeBack
}

// trait is something that a network has or lacks.
type trait string

const (
	nodeFirewall   trait = "firewall on nodes"
	clientFirewall trait = "firewall on clients"
	serverFirewall trait = "firewall on servers"
	noICMP         trait = "server drops ICMP"
	laterIPv6      trait = "IPv6 added later"
)

// Topology is the network around three nodes.
type Topology struct {
	clients, servers       []place
	clientNode, serverNode int // of the places that are on a node
	traits                 []trait
}

func (t Topology) has(x trait) bool { return slices.Contains(t.traits, x) }

// hosts reports whether a client or a server runs on the node.
func (t Topology) hosts(node int) bool {
	return node == t.clientNode && slices.ContainsFunc(t.clients, place.onNode) ||
		node == t.serverNode && slices.ContainsFunc(t.servers, place.onNode)
}

func (t Topology) String() string {
	return fmt.Sprintf("clients %v (pen%d), servers %v (pen%d), %q", t.clients, t.clientNode+1, t.servers, t.serverNode+1, t.traits)
}

// stream is a service with one connection at a time. So what the cluster says about the service,
// it says about that connection.
type stream struct {
	number         int
	client, server place
	network        string // tcp or udp
	ipv6           bool
	survive        bool // in the cluster that has the features
	reader         bool // after its greeting, the client never sends first
	busy           bool // data flows during the faults
	largeStart     bool // the first answer has several segments, like a certificate chain
}

func (s stream) service() string { return fmt.Sprint("s", s.number) }

func (s stream) String() string {
	text := fmt.Sprintf("%s: %s from %s to %s", s.service(), s.network, s.client, s.server)
	for i, is := range []bool{s.ipv6, s.survive, s.reader, s.busy, s.largeStart} {
		if is {
			text += ", " + [...]string{"IPv6", "survive", "reader", "busy", "large start"}[i]
		}
	}
	return text
}

// fault is what happens to a node.
type fault string

const (
	transfer fault = "transfer"
	reload   fault = "reload"
	addIPv6  fault = "IPv6 added"
	stop     fault = "SIGTERM"
	kill     fault = "SIGKILL"
	freeze   fault = "freeze"
	powerCut fault = "power cut"
)

// endsNode reports whether the node stops serving.
func (f fault) endsNode() bool { return f == stop || f == kill || f == freeze || f == powerCut }

// step is one fault, with the connections that are replaced before it.
type step struct {
	early, late  []stream // the late ones are young at the fault
	fault        fault
	node         int // that it strikes
	holder, next int // before and afterwards
}

// Plan is all that a seed decides.
type Plan struct {
	Seed uint64
	Topology
	streams []stream
	steps   []step
}

// Draw returns the plan of a seed. A plan with fewer faults is the beginning of one with more.
func Draw(seed uint64, faults int) *Plan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &Plan{
		Seed:       seed,
		clients:    append(some(r, routed, nat, tunnel, container, program), lan),
		servers:    append(some(r, nodeFront, nodeBack), machine),
		clientNode: r.IntN(nodes), serverNode: r.IntN(nodes),
		traits: some(r, nodeFirewall, clientFirewall, serverFirewall, noICMP, laterIPv6),
	}
	for i := range ipv4Streams + ipv6Streams {
		p.streams = append(p.streams, stream{
			number: i, client: one(r, p.clients...), server: one(r, machine, one(r, p.servers...)),
			network: one(r, "tcp", "tcp", "tcp", "udp"), ipv6: i >= ipv4Streams,
			survive: r.IntN(4) > 0, reader: r.IntN(5) < 2, busy: r.IntN(3) == 0, largeStart: r.IntN(5) == 0,
		})
	}
	holder, ipv6At, streams, opened := 0, 1+r.IntN(6), p.streams[:ipv4Streams], 0
	for i := range faults {
		s := p.drawFault(r, holder)
		for _, c := range streams {
			switch n := r.IntN(8); {
			case n < 3 || c.number >= opened:
				s.early = append(s.early, c)
			case n == 3:
				s.late = append(s.late, c)
			}
		}
		if opened = len(streams); i == ipv6At && p.has(laterIPv6) {
			s.fault, s.node, s.next, streams = addIPv6, holder, holder, p.streams
		}
		p.steps, holder = append(p.steps, s), s.next
	}
	return p
}

func (t Topology) drawFault(r *rand.Rand, holder int) step {
	other := (holder + 1 + r.IntN(nodes-1)) % nodes
	s := step{fault: one(r, stop, kill, freeze, powerCut, powerCut, powerCut), node: holder, holder: holder, next: other}
	switch n := r.IntN(20); {
	case n < 9:
		s.fault = transfer
	case n < 10:
		s.fault, s.next = reload, holder
	case n < 13:
		s.node, s.next = other, holder
	}
	// Clients and servers are sockets of this process, and would not fail with their machine.
	if t.hosts(s.node) && (s.fault == freeze || s.fault == powerCut) {
		s.fault = kill
	}
	return s
}

func one[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func some[T any](r *rand.Rand, of ...T) []T {
	return slices.DeleteFunc(of, func(T) bool { return r.IntN(2) == 0 })
}

// Faults returns their number.
func (p *Plan) Faults() int { return len(p.steps) }

func (p *Plan) String() string {
	lines := []string{fmt.Sprintf("seed %d: %v", p.Seed, p.Topology)}
	for i, s := range p.steps {
		lines = append(lines, fmt.Sprintf("fault %d: %s at pen%d, then pen%d holds", i+1, s.fault, s.node+1, s.next+1))
	}
	return strings.Join(lines, "\n")
}
