package holder

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"pen/cluster"
)

// The addresses are in each node's file, not in the replicated settings, so a node that was off
// during a change has other ones. The holder's addresses count: a node that lacks one of them can
// hold fewer than the others. If such a node becomes the holder anyway, it goes on expecting the
// address for as long as any member is known to have it. A node that has seen no holder since its
// start goes by what the others remember of the last one.
//
// The union of all files would not do: an old file would bring back an address that was removed,
// and may be another machine's by now.

// switchGrace is how long a node may take to put an address of its file in force after another node
// has. They compare their files once a second.
const switchGrace = 3 * time.Second

// addressList compares this node's addresses with those of the cluster. It is safe for concurrent
// use.
type addressList struct {
	mu        sync.Mutex   // guards the rest; the slices are replaced, never changed
	own       []netip.Addr // in force
	file      []netip.Addr // in the configuration file; in force once all nodes have them
	inherited []netip.Addr // expected by the holder, or the last one, and not in force here
	lacking   []netip.Addr // inherited, minus the addresses that this node is about to put in force
	confirmed []netip.Addr // expected by the holder, or the last one, which may be this node
	behind    time.Time    // since when others have an address that is only in the file here
}

func (l *addressList) setOwn(addrs []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own, l.lacking = addrs, without(l.lacking, addrs)
}

func (l *addressList) setFile(addrs []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = addrs
}

// count returns how many addresses a holder should have, and which of them this node lacks.
func (l *addressList) count() (total int, lacking []netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.own) + len(l.lacking), l.lacking
}

// update takes in what the other members report, and returns this node's report. The report's Unheld are
// the addresses that other nodes have and this one lacks.
func (l *addressList) update(members []cluster.MemberStatus, now time.Time) cluster.Addresses {
	l.mu.Lock()
	defer l.mu.Unlock()
	var known, live, remembered []netip.Addr
	var holder *cluster.MemberStatus
	for i, m := range members {
		if m.Holding {
			l.confirmed = m.Addresses.Expected
		}
		if m.Self {
			continue
		}
		if known = union(known, m.Addresses.Own); m.Alive {
			live, remembered = union(live, m.Addresses.Own), union(remembered, m.Addresses.Confirmed)
		}
		if m.Holding {
			holder = &members[i]
		}
	}
	if len(l.confirmed) == 0 {
		l.inherited = union(l.inherited, remembered)
	}
	if holder != nil {
		l.inherited = without(holder.Addresses.Expected, l.own)
	} else {
		l.inherited = without(common(l.inherited, known), l.own)
	}

	elsewhere := without(union(l.inherited, live), l.own)
	coming := common(elsewhere, l.file)
	switch {
	case len(coming) == 0:
		l.behind = time.Time{}
	case l.behind.IsZero():
		l.behind = now
	case now.Sub(l.behind) > switchGrace:
		coming = nil
	}
	l.lacking = without(l.inherited, coming)

	// An address stops counting when it leaves the file, so that the first node to remove it does
	// not lack it.
	own := common(l.own, l.file)
	return cluster.Addresses{Own: own, Expected: union(own, l.inherited), Confirmed: common(own, l.confirmed), Unheld: without(elsewhere, coming)}
}

func without(all, some []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return slices.Contains(some, a) })
}

func common(a, b []netip.Addr) []netip.Addr { return without(a, without(a, b)) }

func union(a, b []netip.Addr) []netip.Addr { return slices.Concat(a, without(b, a)) }
