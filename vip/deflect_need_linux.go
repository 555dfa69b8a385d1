package vip

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

// A draining node changes its routing only once it has to send packets to a virtual address, which is
// now on the holder. That is so if the node has IP forwarding on, or if one of its programs is a client
// of a virtual address, or is a server to which the holder connects from such an address.

// talkingSet is the nftables set of the protocols in which this node has talked to a virtual
// address, as a client or as a server of the holder, since the drain began.
const talkingSet = "talking"

var talkingProtocols = []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP}

// addTalkingRules queues the rules that fill talkingSet.
func (t ownedTable) addTalkingRules(a netip.Addr) {
	protocol := []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: keyRegister}}
	t.addRule(leavingChain, matchDestination(a), protocol, addKeyTo(talkingSet))
	t.addRule(arrivingChain, matchSource(a), protocol, addKeyTo(talkingSet))
}

// isNeeded reports whether this drain has to change the routing. Once true, it stays so until the next
// drain.
func (d *deflection) isNeeded(s *deflectionStage, links []link, have []kernelAddr) bool {
	four, six := slices.ContainsFunc(s.addrs, netip.Addr.Is4), slices.ContainsFunc(s.addrs, netip.Addr.Is6)
	forwards := func(l link) bool { return (four && l.Forwards) || (six && l.Router) }
	d.own.Store(&have)
	if !d.needed.Load() && (slices.ContainsFunc(links, forwards) || d.hasTalked()) {
		d.needed.Store(true)
	}
	return d.needed.Load()
}

// hasTalked reports whether talkingSet has TCP or UDP, or cannot be read.
func (d *deflection) hasTalked() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stage.Load() != nil && slices.ContainsFunc(talkingProtocols, func(p byte) bool {
		return !errors.Is(d.table.findElement(talkingSet, []byte{p}), unix.ENOENT)
	})
}

// hasSocketTo reports whether a program here has a TCP connection with one of addrs at the other end,
// or has had one lately (TIME_WAIT). It also returns true if the sockets cannot be listed.
func hasSocketTo(addrs []netip.Addr) (found bool) {
	err := dumpSockets(^uint32(0), func(m []byte) {
		found = found || (len(m) >= sizeofDiagMessage && slices.Contains(addrs, socketEnd(m, diagRemote, diagRemotePort).Addr()))
	})
	return found || err != nil
}

// isAskedByHolder reports whether the holder is asking for this draining node's MAC, with a virtual
// address as the sender. The kernel does not answer while that address is local here, so no packet
// would reach talkingSet.
func (d *deflection) isAskedByHolder(m neigh.Message) bool {
	s, own := d.stage.Load(), d.own.Load()
	return s != nil && own != nil && !m.Reply && slices.Contains(s.addrs, m.Sender) &&
		slices.ContainsFunc(*own, func(k kernelAddr) bool { return k.Prefix.Addr() == m.Target && !k.isOurs() })
}
