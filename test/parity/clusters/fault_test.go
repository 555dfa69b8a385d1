//go:build linux

package clusters

import (
	"cmp"
	"fmt"
	"sync"
	"syscall"
	"time"

	"pen/test/lib/lab"
)

// port is a port of the switch.
type port struct{ name, bridge string }

var routerPort = port{"gateway", "front"}

// refuse closes a server's port. Closing its listener would also reset whoever happens to be in the
// backlog, which differs between the sites.
const refuse = "table ip closed { chain input { type filter hook input priority 0; tcp dport 8080 tcp flags == syn reject with tcp reset; }; }"

// inflict waits for a fault's time, and returns when the fault is over. An endless one is never repaired.
func (s *site) inflict(f fault, operated bool) {
	s.sleepUntil(f.from)
	actual, n := f, s.node(f.part)
	actual.from = s.now()
	repair := s.begin(f, n)
	over, lodger := s.now()+f.length(), s.serverOn(n)
	var operator sync.WaitGroup
	defer operator.Wait()
	if p, ok := s.contender.(*pens); ok && operated {
		// The server that may be away is taken out, so that the other one still works.
		operator.Go(func() { s.sleepUntil(over - f.length()/4); p.takeOut(s, cmp.Or(lodger, s.servers[0]).port.name) })
	}
	if actual.to = s.end + patience; !f.endless {
		s.sleepUntil(over)
		repair()
		actual.to = s.now()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.record.faults = append(s.record.faults, actual)
	if lodger != nil && (f.manner == off || f.manner == severed) {
		actual.part, actual.server = oneServer, lodger.port.name
		s.record.faults = append(s.record.faults, actual)
	}
}

// serverOn returns the server that runs on a node, or nil.
func (s *site) serverOn(n *lab.Node) *server {
	for i, v := range s.servers {
		if s.colocated && s.lab.Nodes[i] == n {
			return v
		}
	}
	return nil
}

func (s *site) begin(f fault, n *lab.Node) (repair func()) {
	switch {
	case f.manner == silent, f.manner == unplugged:
		ports, lines := s.ports(f, n), ""
		for _, p := range ports {
			lines += fmt.Sprintf("link set %s %s\n", p.name, map[manner]string{silent: "nomaster", unplugged: "down"}[f.manner])
		}
		s.must(s.lab.SwitchHost().IP(lines))
		return func() { s.connect(ports...) }
	case f.manner == severed:
		front, back := n.SwitchPorts()
		s.must(s.lab.SwitchHost().IP("link set " + back + " nomaster"))
		time.Sleep(300 * time.Millisecond) // the node takes a request from each busy writer, and cannot deliver it
		s.must(s.lab.SwitchHost().IP("link set " + front + " nomaster"))
		return func() { s.connect(port{back, "back"}, port{front, "front"}) }
	case f.manner == off:
		s.must(n.PowerOff())
		if v := s.serverOn(n); v != nil {
			v.restart()
		}
		return func() { s.must(n.PowerOn()); s.boot(n) }
	case n != nil:
		n.Signal(syscall.SIGSTOP)
		return func() { n.Signal(syscall.SIGCONT) }
	case f.manner == frozen:
		s.onServers(f, func(v *server) { v.running.Lock() })
		return func() { s.onServers(f, func(v *server) { v.running.Unlock() }) }
	default:
		s.onServers(f, func(v *server) { s.must(v.host.Feed(refuse, "nft", "-f", "-")) })
		return func() {
			s.onServers(f, func(v *server) { s.must(v.host.Feed("delete table ip closed", "nft", "-f", "-")) })
		}
	}
}

// node returns the node that now plays a part, or nil if the part is not a node.
func (s *site) node(p part) *lab.Node {
	switch h := s.holder(); {
	case p == holder:
		return h
	case p == witness:
		return s.lab.Nodes[2]
	case p != standby:
		return nil
	case h == s.lab.Nodes[0]:
		return s.lab.Nodes[1]
	default:
		return s.lab.Nodes[0]
	}
}

// hits reports whether the fault separates a server from all nodes.
func (f fault) hits(server string) bool {
	return f.part == wholeSwitch || f.part == allServers || f.part == oneServer && server == f.server
}

// silences reports whether one server's machine answers nothing, while the other server works.
func (f fault) silences() bool {
	return f.part == oneServer && f.manner != frozen && f.manner != refusing
}

func (s *site) onServers(f fault, do func(*server)) {
	for _, v := range s.servers {
		if f.hits(v.port.name) {
			do(v)
		}
	}
}

// ports returns the ports that a fault of the network affects. A node loses only its front cable.
func (s *site) ports(f fault, victim *lab.Node) (all []port) {
	for _, n := range s.lab.Nodes {
		front, back := n.SwitchPorts()
		if f.part == wholeSwitch || f.part == frontSwitch || n == victim {
			all = append(all, port{front, "front"})
		}
		if f.part == wholeSwitch {
			all = append(all, port{back, "back"})
		}
	}
	if f.part == router {
		all = append(all, routerPort)
	}
	if !s.colocated {
		s.onServers(f, func(v *server) { all = append(all, v.port) })
	}
	return all
}

func (s *site) connect(ports ...port) {
	lines := ""
	for _, p := range ports {
		lines += fmt.Sprintf("link set %s master %s up\n", p.name, p.bridge)
	}
	s.must(s.lab.SwitchHost().IP(lines))
}
