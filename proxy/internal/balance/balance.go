// Package balance finds the server for a client whom nobody knows: by turns, priorities, load or
// hash. It depends on nothing but its arguments, so that all nodes find the same.
package balance

import (
	"net/netip"

	"pen/state"
)

// Method is how a server is found for a client that we do not know.
type Method uint8

// The methods; the larger one wins when several are on.
const (
	RoundRobin Method = iota // round robin
	Compat                   // the original's hash
	Hash                     // weighted rendezvous
	Weight
	Prio
)

// MethodOf returns the method that settings ask for.
func MethodOf(s *state.Settings) Method {
	switch {
	case s.Prio:
		return Prio
	case s.Weight:
		return Weight
	case s.Hash == state.HashCompat:
		return Compat
	case s.Hash != state.HashOff:
		return Hash
	}
	return RoundRobin
}

// Server is what the first choice looks at in one slot of the list.
type Server struct {
	Usable  bool // names a server: an address, a port, not retired
	Skipped bool // failed a short while ago
	Weight  int
	Prio    int
	Conns   int64  // places taken
	Key     uint64 // stands for the address when hashing
	Held    int    // steps of its share that it does not get yet, see Held
}

func (c *Server) available() bool { return c.Usable && !c.Skipped }

// weight is that for the hash. With equal all are alike.
func (c *Server) weight(equal bool) uint64 {
	if equal {
		return 1
	}
	return uint64(max(c.Weight, 0))
}

// Params is everything else that the first choice depends on.
type Params struct {
	Method       Method
	Client       netip.Addr // unmapped; invalid for clients on Unix sockets
	Port         uint16     // of the client, if it is to be mixed into the hash; else 0
	Last         int        // what round robin chose last
	EqualWeights bool       // no server has a weight: for the hash all are alike
	Machines     *Machines  // the hash chooses among these; nil: among servers
	Starting     bool       // a server may have steps that are held
	Turn         uint64     // while one has: so many choices were made before
}

// Pick chooses among n candidates and returns an index, or state.None if there
// is nothing to choose from. Whether the server is full or its access list lets
// the client in is not asked here. It depends on nothing but its arguments.
func Pick(q Params, n int, at func(int) Server) int {
	r := newSlowStartFilter(&q, n, at)
	switch q.Method {
	case Prio:
		return pickPrio(r, n, at)
	case Weight:
		return pickWeight(r, n, at)
	case Hash:
		return pickHash(q, n, at)
	case Compat:
		return pickCompat(q, r, n, at)
	}
	return pickRoundRobin(q.Last, r, n, at)
}

// pickPrio takes the smallest prio number; of equal ones the lowest index.
func pickPrio(r slowStartFilter, n int, at func(int) Server) int {
	best, prio := state.None, 0
	for i := range n {
		c := at(i)
		if c.available() && (best == state.None || c.Prio < prio) && !r.passes(&c) {
			best, prio = i, c.Prio
		}
	}
	return best
}

// pickWeight takes the smallest load in relation to the weight; of equal ones
// the lowest index. Weight 0 is never chosen. The division is the original's: it
// makes loads equal that differ by less than a 256th of a connection. A server that is
// starting is as loaded as if it had its share.
func pickWeight(r slowStartFilter, n int, at func(int) Server) int {
	best, load := state.None, int64(0)
	for i := range n {
		c := at(i)
		if c.Weight == 0 || !c.available() || r.passes(&c) {
			continue
		}
		if l := 256 * Steps * c.Conns / (int64(c.Weight) * int64(c.steps())); best == state.None || l < load {
			best, load = i, l
		}
	}
	return best
}

// pickRoundRobin takes the next available index after last, going round; last itself
// comes last.
func pickRoundRobin(last int, r slowStartFilter, n int, at func(int) Server) int {
	for step := range n {
		i := (last + 1 + step) % n
		if c := at(i); c.available() && !r.passes(&c) {
			return i
		}
	}
	return state.None
}
