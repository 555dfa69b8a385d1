package localports

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"

	"pen/internal/base/inet"
)

// Shared chooses the local ports of connections from a virtual address. The kernel cannot: it does
// not know of connections that have no socket here, because another node still serves them or they
// were joined in the kernel. The zero value is ready, and safe for concurrent use.
type Shared struct {
	mu    sync.Mutex
	held  map[inet.Flow]int // by how many holders
	ports map[inet.Flow]int // entries of held, by local port
	next  int

	// blocks are the only ports that may be used, by local address with port 0. nil: any port.
	blocks map[inet.Flow][]uint16
}

const (
	// BlockSize is how many ports Restrict reserves for each address and protocol.
	BlockSize = 512

	// sharedTries is how many ports Connect tries. With nine in ten in use, 1 of 1,000 connects fails.
	sharedTries = 64
)

// wholePort returns the Flow that stands for every peer of f's local port.
func wholePort(f inet.Flow) inet.Flow { return inet.Flow{Local: f.Local, UDP: f.UDP} }

// withPort returns f with another local port.
func withPort(f inet.Flow, port uint16) inet.Flow {
	f.Local = netip.AddrPortFrom(f.Local.Addr(), port)
	return f
}

// Hold keeps Connect from using the addresses and ports of f, until as many calls of Release.
func (s *Shared) Hold(f inet.Flow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		s.held, s.ports = map[inet.Flow]int{}, map[inet.Flow]int{}
	}
	if s.held[f]++; s.held[f] == 1 {
		s.ports[wholePort(f)]++
	}
}

// Release undoes Hold. It ignores a flow that is not held.
func (s *Shared) Release(f inet.Flow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[f] > 0 && decrement(s.held, f) {
		decrement(s.ports, wholePort(f))
	}
	if len(s.held) == 0 {
		s.held, s.ports = nil, nil // maps do not shrink
	}
}

// decrement reports whether it has removed the key.
func decrement(counts map[inet.Flow]int, key inet.Flow) bool {
	if counts[key]--; counts[key] > 0 {
		return false
	}
	delete(counts, key)
	return true
}

// Restrict makes Connect use only a block of ports that nothing holds, until Unrestrict. from has
// the local addresses and protocols that get a block, with port 0 and without Remote. The
// ports in except are left out.
func (s *Shared) Restrict(r *Range, from []inet.Flow, except []uint16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blocks == nil {
		s.blocks = map[inet.Flow][]uint16{}
	}
	for _, f := range from {
		// From the end, where Connect seldom gets, so that few ports are in use or in TIME_WAIT.
		for _, port := range slices.Backward(r.all) {
			if len(s.blocks[f]) >= min(BlockSize, len(r.all)/4) {
				break
			}
			if s.ports[withPort(f, port)] == 0 && !slices.Contains(except, port) && !slices.Contains(s.blocks[f], port) {
				s.blocks[f] = append(s.blocks[f], port)
			}
		}
	}
}

// Unrestrict undoes Restrict.
func (s *Shared) Unrestrict() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocks = nil
}

// Reserved returns the ports of Restrict, as flows without Remote.
func (s *Shared) Reserved() (all []inet.Flow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for f, block := range s.blocks {
		for _, port := range block {
			all = append(all, withPort(f, port))
		}
	}
	return all
}

// InUse reports whether any port is held or reserved. If not, the kernel may choose.
func (s *Shared) InUse() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.held) > 0 || s.blocks != nil
}

// An Outcome is how Shared.Connect has ended.
type Outcome uint8

// The outcomes.
const (
	Found          Outcome = iota // a port was not taken
	Exhausted                     // none was found in the whole range
	BlockExhausted                // none was found among those of Restrict
)

// Connect calls try with one local port after another for f, whose own is 0, until one is not
// taken. established is how many connections to f.Remote there are.
func (s *Shared) Connect(r *Range, f inet.Flow, established int64, try func(port uint16) (taken bool)) Outcome {
	for i := 0; ; i++ {
		port, otherwise := s.pick(r, f, int(established), i > 0)
		if port == 0 || i == sharedTries {
			return otherwise
		}
		if !try(port) {
			return Found
		}
	}
}

// pick returns the next port that is not held, or 0. Sockets occupy long runs of ports, so after
// one that was taken it jumps.
func (s *Shared) pick(r *Range, f inet.Flow, established int, jump bool) (port uint16, otherwise Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ports, otherwise := r.all, Exhausted
	switch {
	case s.blocks != nil:
		ports, otherwise = s.blocks[wholePort(f)], BlockExhausted
	case max(len(s.held), established) < len(r.rotation)/2 && !f.UDP:
		ports = r.rotation // leaves every second port to other programs
	}
	if jump && len(ports) > 0 {
		s.next = rand.IntN(len(ports))
	}
	for range ports {
		s.next = (s.next + 1) % len(ports)
		if f = withPort(f, ports[s.next]); !s.isHeld(f) && f.Local != f.Remote {
			return ports[s.next], otherwise
		}
	}
	return 0, otherwise
}

// isHeld reports whether f may not be used. A UDP socket has its port to itself.
func (s *Shared) isHeld(f inet.Flow) bool {
	port := wholePort(f)
	return s.ports[port] > 0 && (f.UDP || s.held[port] > 0 || s.held[f] > 0)
}
