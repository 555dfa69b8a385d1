package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
)

// RefuseNew is the first step of a drain, once the successor holds the addresses: this node drops
// the SYNs of new TCP connections to them, except those that the holder has forwarded or that come
// from a virtual address. A client repeats its SYN, which after Deflect reaches the holder. The effect
// of RefuseNew and Deflect ends when Desired has another term, has Answer, or lacks Hold.
func (v *VIP) RefuseNew() {
	w, _ := v.currentDesired()
	v.warnUndeflected(v.deflection.begin(w.Term, v.set.Load().addrs))
}

// Deflect makes this node route packets for the addresses as a standby does, so that its programs, its
// containers and the clients that it routes reach the holder. The flows in keep stay on this node, and
// so do those in which the node has sent a packet from an address since RefuseNew. The routing changes
// only if the node has IP forwarding on, or once it talks to a virtual address, see isNeeded. A
// failure is logged, and does not affect the flows that stay.
func (v *VIP) Deflect(keep []inet.Flow) {
	if hasSocketTo(v.set.Load().addrs) {
		v.deflection.needed.Store(true)
	}
	v.warnUndeflected(v.deflection.complete(keep))
	v.wakeAddresses.Send()
}

func (v *VIP) warnUndeflected(err error) {
	if err != nil {
		v.log.Warn("clients on or behind this node cannot reach the holder until the drain ends; that needs Linux 5.13 and policy routing", "err", err)
	}
}

// A deflection makes a draining node route packets for the virtual addresses to the holder, except
// in the flows that it still serves. It keeps the nftables table that sets keptMark on the packets
// of these flows.
type deflection struct {
	stage  atomic.Pointer[deflectionStage] // nil: there is no deflection table; replaced under mu
	needed atomic.Bool                     // this drain has to change the routing, see isNeeded
	own    atomic.Pointer[[]kernelAddr]    // the machine's addresses, as of the last isNeeded

	mu    sync.Mutex // guards table, and is held over transactions to order them
	table ownedTable // has a name only while Run is running; the socket is opened when needed

	// Owned by addressLoop.
	routed   []placement         // the addresses for which putMarkedRoute has succeeded
	removed  map[netip.Addr]bool // the address's local route was deleted; false in a VRF, where none is found
	failures logLimiter
}

// A deflectionStage describes the content of a deflection's nftables table. It is immutable.
type deflectionStage struct {
	term     uint64
	addrs    []netip.Addr
	complete bool // the deflection table lists all flows that the draining node still serves
}

// outdated reports whether s belongs to a drain that is over according to w. It is false for a nil
// s, which means that there is no table.
func (s *deflectionStage) outdated(w Desired) bool {
	return s != nil && (!w.Hold || w.Answer || w.Term != s.term)
}

func (d *deflection) begin(term uint64, addrs []netip.Addr) (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.table.name == "" {
		return errNotRunning
	}
	if d.table.nftSocket == nil {
		d.table.nftSocket, err = openNFTSocket()
		if err != nil {
			return err
		}
	}
	d.needed.Store(false)
	s := &deflectionStage{term: term, addrs: addrs}
	return d.commit(s, d.table.transact(func() {
		if d.stage.Load() != nil {
			d.table.delete()
		}
		d.table.addDeflectionTable()
		d.table.setDeflectionRules(s)
	}))
}

func (d *deflection) complete(keep []inet.Flow) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.stage.Load()
	if s == nil {
		return nil
	}
	if err := d.table.changeFlows(unix.NFT_MSG_NEWSETELEM, keptFlows, keep); err != nil {
		return d.commit(nil, err)
	}
	s = &deflectionStage{term: s.term, addrs: s.addrs, complete: true}
	return d.commit(s, d.table.transact(func() { d.table.setDeflectionRules(s) }))
}

// advance takes the deflection's table from one stage to another, unless the stage has changed
// meanwhile. If to is nil, it deletes the table.
func (d *deflection) advance(from, to *deflectionStage) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.stage.Load() != from:
		return nil
	case to == nil:
		return d.commit(nil, d.table.transact(d.table.delete))
	}
	return d.commit(to, d.table.transact(func() { d.table.setDeflectionRules(to) }))
}

// commit records the outcome of a transaction. After an error it closes the socket, which deletes
// the owned table.
func (d *deflection) commit(s *deflectionStage, err error) error {
	if err != nil {
		d.disconnect()
		return fmt.Errorf("change nftables table %s: %w", d.table.name, err)
	}
	d.stage.Store(s)
	return nil
}

func (d *deflection) disconnect() {
	if d.table.nftSocket != nil {
		d.table.close()
	}
	d.table.nftSocket = nil
	d.stage.Store(nil)
}

// open enables the deflection, and names its table after the fence's table.
func (d *deflection) open(fence string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.table.name = fence + drainingSuffix
	d.table.family = unix.NFPROTO_INET
	d.removed = map[netip.Addr]bool{}
}

// close deletes the deflection's table, and makes later attempts to create it fail.
func (d *deflection) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.disconnect()
	d.table.name = ""
}

// covers reports whether the address is deflected: only packets with keptMark are delivered here.
func (d *deflection) covers(a netip.Addr) bool {
	return slices.ContainsFunc(d.routed, func(p placement) bool { return p.addr == a })
}

// deflectionIsOver reports whether addressLoop has a deflection to undo.
func (v *VIP) deflectionIsOver() bool {
	s := v.deflection.stage.Load()
	w, _ := v.currentDesired()
	return s.outdated(w)
}

// reconcileDeflection brings the deflection's routes up to date. It is called before the addresses are
// changed, and the returned finish afterwards. That order leaves the connections that stay on this
// node a local route throughout, and keeps the kernel from resetting those that go to the holder.
func (v *VIP) reconcileDeflection(hold bool, links []link, have []kernelAddr) (finish func() error) {
	d, set := &v.deflection, v.set.Load()
	s, before := d.stage.Load(), d.routed
	w, _ := v.currentDesired()
	d.routed = nil
	var failed error
	if hold && s != nil && s.complete && !s.outdated(w) {
		failed = d.route(s, set, links, have)
	}
	return func() (err error) {
		for _, p := range d.routed {
			removed, routeErr := removeLocalRoute(p)
			d.removed[p.addr], failed = d.removed[p.addr] || removed, errors.Join(failed, routeErr)
		}
		for _, p := range before {
			if !d.covers(p.addr) {
				err = errors.Join(err, v.endDeflectionOf(p, hold))
			}
		}
		if s.outdated(w) {
			_ = d.advance(s, nil) // after an error advance closes the socket, which deletes the table too
		}
		if failed != nil {
			if _, ok := d.failures.allow(time.Now()); ok {
				v.warnUndeflected(failed)
			}
		}
		return err
	}
}

// route adapts the deflection's table to the current addresses. If the deflection is needed, it gives
// each address a local route for packets with keptMark.
func (d *deflection) route(s *deflectionStage, set *addressSet, links []link, have []kernelAddr) (err error) {
	if !slices.Equal(s.addrs, set.addrs) {
		if err := d.advance(s, &deflectionStage{term: s.term, addrs: set.addrs, complete: true}); err != nil {
			return err
		}
	}
	if !d.isNeeded(s, links, have) {
		return nil
	}
	for _, p := range placementsOf(set, links, have) {
		if p.addr.Is6() && !p.own.IsLinkLocalUnicast() {
			// For a packet whose source address is not on the interface, the kernel solicits neighbours
			// only from a link-local address.
			err = errors.Join(err, fmt.Errorf("vip %v: %s has no link-local address", p.addr, p.name))
			continue
		}
		failed := putMarkedRoute(p)
		if err = errors.Join(err, failed); failed == nil {
			d.routed = append(d.routed, p)
		}
	}
	return err
}

// endDeflectionOf ends the deflection of one address, and restores its local route if the address is
// still held.
func (v *VIP) endDeflectionOf(p placement, hold bool) (err error) {
	_, present := v.additions[p.addr]
	if hold && present && v.deflection.removed[p.addr] && restoreLocalRoute(p) != nil {
		// The local route could not be restored, so remove the address. The next check adds it again,
		// and the kernel then creates the route.
		_, err = removeOwnAddresses([]netip.Addr{p.addr})
	}
	delete(v.deflection.removed, p.addr)
	removeMarkedRoute(p.addr)
	return err
}

// planAddresses is makePlan, except that a deflected IPv6 address leaves its interface. Otherwise the
// kernel would ignore the holder's advertisements for the address, and choose it as the source of
// connections to the holder. Unlike in IPv4, sockets can send from an IPv6 address that is gone.
func (v *VIP) planAddresses(links []link, have []kernelAddr, hold bool) plan {
	var stay, leave []target
	for _, t := range v.set.Load().targets {
		if t.Addr.Is6() && v.deflection.covers(t.Addr) {
			leave = append(leave, t)
			delete(v.additions, t.Addr)
		} else {
			stay = append(stay, t)
		}
	}
	p := makePlan(stay, links, have, hold)
	p.Remove = append(p.Remove, makePlan(leave, links, have, false).Remove...)
	p.Deflected = makePlan(leave, links, nil, true).Add
	return p
}
