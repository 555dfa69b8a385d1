package simulation

import (
	"net/netip"
	"time"
)

// This file has the clients that come only once, and make the affinity table overflow. The least
// recently seen client goes first, so the steady ones must stay.

// A stranger is the only visit of such a client.
type stranger struct {
	node    *machine
	came    time.Time
	settled time.Time // when the visit was replicated or lost at the latest; zero: not yet
}

// addCrowd lets twice as many strangers come as the table holds. They come in waves, between which
// the steady clients have the time for a visit. A lull follows, since each further visit would repair
// what the table has lost.
func addCrowd(s *site) {
	const waves = 5
	for range waves {
		for range 2 * clientsMax / waves {
			s.addStranger()
		}
		s.sleep(1100 * time.Millisecond)
	}
	s.lullUntil = time.Now().Add(15 * time.Second)
}

func (s *site) addStranger() {
	nodes := s.servingNodes()
	if len(nodes) == 0 {
		return
	}
	n := len(s.strangers)
	client := s.newStack(nil, netip.AddrFrom4([4]byte{198, 18, byte(n >> 8), byte(n)}))
	m := client.nodeAmong(nodes)
	s.strangers = append(s.strangers, &stranger{node: m, came: time.Now()})
	if got := client.openSession(m, netip.AddrPortFrom(virtual[0], stickyPort)); got != nil {
		got.close()
	} else {
		m.noteFailedVisit(nodes)
	}
}

// settleStrangers notes the visits that have been replicated.
func (s *site) settleStrangers() {
	s.settleStrangersIf(func(o *stranger) bool { return o.node.hasReplicated(o.came) })
}

func (s *site) settleStrangersIf(isSettled func(*stranger) bool) {
	for _, o := range s.strangers {
		if o.settled.IsZero() && isSettled(o) {
			o.settled = time.Now()
		}
	}
}

// strangersAfter counts the strangers that may follow a visit to m in the table's order. A node keeps
// the order of its own clients. Those of another node count from their replication.
func (s *site) strangersAfter(visit time.Time, m *machine) (n int) {
	// The previous wave counts too. The table takes a client's visits within a second for one, and a
	// deferred visit waits for its node's next batch, which that of another anycast node may precede.
	visit = visit.Add(-1500 * time.Millisecond)
	for _, o := range s.strangers {
		isLate := o.node != m && (o.settled.IsZero() || !o.settled.Before(visit))
		if isLate || !o.came.Before(visit) {
			n++
		}
	}
	return n
}
