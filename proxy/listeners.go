package proxy

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"

	"pen/internal/base/inet"
	"pen/state"
)

// A service moves to another address without a gap: prepareListeners opens the new listener before
// the change is committed, assignListeners gives it to the service, and only then does retireUnused
// close the old one.

// listenAddr identifies a listener by its address, independently of its service, so that services
// can swap addresses.
type listenAddr struct {
	addr netip.AddrPort
	path string
	udp  bool
	// service distinguishes listeners on port 0, where the kernel picks the port.
	service string
}

func (at listenAddr) String() string {
	if at.path != "" {
		return at.path
	}
	return at.addr.String()
}

// uniqueAddrs returns each address once.
func uniqueAddrs(addrs []netip.Addr) (all []netip.Addr) {
	for _, a := range addrs {
		if a = a.Unmap(); !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// isVirtual reports whether a is a virtual address, which may currently be on another node.
func (o *Options) isVirtual(a netip.Addr) bool { return slices.Contains(o.Virtual, a.Unmap()) }

// ListenIPs returns the IP addresses on which a service listens: the configured one or, for a bare
// port, each virtual address if there are any. An IPv6 link-local virtual address is left out, since
// it cannot be bound without an interface.
func ListenIPs(sv *state.Service, virtual []netip.Addr) []netip.Addr {
	if len(virtual) == 0 || !sv.Listen.Bare() {
		return []netip.Addr{sv.Listen.Addr.Addr()}
	}
	return slices.DeleteFunc(slices.Clone(virtual), inet.NeedsZone)
}

// FurtherSockets returns how many descriptors the further ports of all services take, on a node with
// these virtual addresses and this number of event loops.
func FurtherSockets(view *state.View, virtual []netip.Addr, loops int) (n int) {
	for _, sv := range view.Services {
		if !sv.HasSeveralPorts() {
			continue
		}
		sockets := sv.FurtherPorts.Len() * len(ListenIPs(sv, virtual))
		if sv.Protocol == state.UDP {
			sockets *= loops
		}
		n += sockets
	}
	return n
}

// listenAddrsOf returns where a service listens, beginning with its first port.
func (p *Proxy) listenAddrsOf(sv *state.Service) (all []listenAddr) {
	switch path := sv.Listen.Path(); {
	case sv.Listen.Text == "", sv.Engine() == state.EngineDirect:
		return nil
	case path != "":
		return []listenAddr{{path: path, udp: sv.Protocol == state.UDP}}
	}
	ips := ListenIPs(sv, p.opts.Virtual)
	for port := range sv.ListenPorts() {
		for _, ip := range ips {
			at := listenAddr{addr: netip.AddrPortFrom(ip, port), udp: sv.Protocol == state.UDP}
			if port == 0 {
				at.service = sv.Name
			}
			all = append(all, at)
		}
	}
	return all
}

// addrTakenError is the error for two services with the same listen address.
func addrTakenError(at listenAddr) error {
	return fmt.Errorf("listen on %s: another service listens there", at)
}

// closeAll closes the freshly opened listeners after a failure, and returns err.
func (p *Proxy) closeAll(fresh map[listenAddr]*listener, err error) error {
	for _, ln := range fresh {
		ln.close(p.engine)
	}
	return err
}

// listeners returns the listeners that the services use, and those that Prepare has opened. The caller
// holds mu.
func (p *Proxy) listeners() map[listenAddr]*listener {
	all := map[listenAddr]*listener{}
	maps.Copy(all, p.prepared)
	for _, f := range *p.frontends.Load() {
		for _, ln := range f.listeners {
			all[ln.listenAddr] = ln
		}
	}
	return all
}

// listen opens a listener, see engine.open. The caller holds mu.
func (p *Proxy) listen(at listenAddr, sv *state.Service, others map[listenAddr]*listener) (*listener, error) {
	if at.udp && at.path != "" {
		return nil, fmt.Errorf("listen on %s: a service with protocol udp listens on a port, not on a path", at)
	}
	ln, err := p.engine.open(at, &sv.Settings, others)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", at, err)
	}
	return ln, nil
}

// prepareListeners opens the listeners that view needs and that are not open yet. On error it closes
// those that it has opened.
func (p *Proxy) prepareListeners(view *state.View) error {
	open := p.listeners()
	fresh := map[listenAddr]*listener{}
	wanted := map[listenAddr]bool{}
	for _, sv := range view.Services {
		for _, at := range p.listenAddrsOf(sv) {
			if wanted[at] {
				return p.closeAll(fresh, addrTakenError(at))
			}
			wanted[at] = true
			if open[at] != nil {
				continue
			}
			switch ln, err := p.listen(at, sv, open); {
			case err == nil:
				fresh[at] = ln
			case !errors.Is(err, syscall.EADDRNOTAVAIL) || !p.startsImpaired():
				return p.closeAll(fresh, err)
			}
		}
	}
	var unwanted listenerList
	for at, ln := range p.prepared {
		if !wanted[at] {
			unwanted = append(unwanted, ln)
			delete(p.prepared, at)
		}
	}
	p.engine.retire(unwanted)
	p.engine.addListeners(fresh)
	maps.Copy(p.prepared, fresh)
	return nil
}

// retireUnused closes the listeners in all that no service uses, including unused ones that Prepare
// opened.
func (p *Proxy) retireUnused(all map[listenAddr]*listener, used map[*listener]*frontend) {
	clear(p.prepared)
	var unused listenerList
	for _, ln := range all {
		if used[ln] == nil {
			unused = append(unused, ln)
		}
	}
	p.engine.retire(unused)
}

// assignListeners gives each frontend its listeners, which it takes from the map all or opens, and
// returns the owner of each. Listeners that keep their service are assigned first, so that they cannot
// be taken from a service that fails to move.
func (p *Proxy) assignListeners(
	view *state.View,
	fronts map[string]*frontend,
	all map[listenAddr]*listener,
) (map[*listener]*frontend, error) {
	var errs []error
	var stuck []*frontend
	used := map[*listener]*frontend{}
	for _, sv := range view.Services {
		f := fronts[sv.Name]
		for _, at := range p.listenAddrsOf(sv) {
			if ln := all[at]; ln != nil && ln.frontend.Load() == f {
				used[ln] = f
			}
		}
	}
	for _, sv := range view.Services {
		f := fronts[sv.Name]
		listeners, err := p.listenersFor(f, sv, all, used)
		if err != nil {
			errs = append(errs, err)
			stuck = append(stuck, f)
			continue
		}
		f.listeners = listeners
	}
	for _, f := range stuck {
		errs = append(errs, f.keepListeners(used))
	}
	return used, errors.Join(errs...)
}

// listenersFor finds or opens the listeners that a service needs. On error it closes those that it
// has opened, and leaves the maps all and used as they were.
func (p *Proxy) listenersFor(
	f *frontend,
	sv *state.Service,
	all map[listenAddr]*listener,
	used map[*listener]*frontend,
) (got listenerList, err error) {
	var moved listenerList
	fresh, others := map[listenAddr]*listener{}, sync.OnceValue(p.listeners)
	for _, at := range p.listenAddrsOf(sv) {
		ln := all[at]
		switch {
		case ln == nil:
			if ln, err = p.listen(at, sv, others()); err == nil {
				fresh[at] = ln
			}
		case used[ln] == nil:
			used[ln] = f
			moved = append(moved, ln)
		case used[ln] != f:
			err = addrTakenError(at)
		}
		if err != nil {
			for _, ln := range moved {
				delete(used, ln)
			}
			return nil, p.closeAll(fresh, err)
		}
		got = append(got, ln)
	}
	p.engine.addListeners(fresh)
	for at, ln := range fresh {
		all[at], used[ln] = ln, f
	}
	return got, nil
}

// keepListeners lets a service that could not move keep its old listeners, except those that other
// services have taken over.
func (f *frontend) keepListeners(used map[*listener]*frontend) error {
	var errs []error
	var kept listenerList
	for _, ln := range f.listeners {
		if used[ln] != nil && used[ln] != f {
			errs = append(errs, fmt.Errorf("service %s no longer listens on %s: it went to another service", f.name, ln))
			continue
		}
		used[ln] = f
		kept = append(kept, ln)
	}
	f.listeners = kept
	return errors.Join(errs...)
}

// closeListeners closes every listener for good.
func (p *Proxy) closeListeners() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.engine.retire(slices.Collect(maps.Values(p.prepared)))
	clear(p.prepared)
	for _, f := range *p.frontends.Load() {
		f.openListeners.Store(nil)
		f.routedTo.Store(false)
		p.engine.retire(f.listeners)
		f.listeners = nil
	}
}

// Address returns the address that a service is bound to ("127.0.0.1:34567", a path), or "".
// Several are separated by commas. It differs from the configured one if the port was 0. Further
// ports are left out.
func (p *Proxy) Address(name string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.frontend(name)
	if f == nil {
		return ""
	}
	var all []string
	for _, ln := range f.listeners {
		if ln.addr.Port() != f.listeners[0].addr.Port() {
			break
		}
		all = append(all, ln.String())
	}
	return strings.Join(all, ",")
}

// listenerList is a list of listeners. A service's list is in the order of listenAddrsOf.
type listenerList []*listener

// listenersInUse returns the listeners that accept clients for f.
func (f *frontend) listenersInUse() listenerList {
	if listenerList := f.openListeners.Load(); listenerList != nil {
		return *listenerList
	}
	return nil
}

// nextSuspended returns the suspended listener that gets the next free connection slot, or nil. That is
// the first one after the listener that accepted last, so the backlogs are served round robin.
func (f *frontend) nextSuspended() *listener {
	open := f.listenersInUse()
	first := slices.Index(open, f.lastAccepted.Load()) + 1
	for i := range open {
		if ln := open[(first+i)%len(open)]; ln.suspended.Load() {
			return ln
		}
	}
	return nil
}

// noteAccept records the listener that accepted last, if f has several.
func (f *frontend) noteAccept(ln *listener) {
	if len(f.listenersInUse()) > 1 {
		f.lastAccepted.Store(ln)
	}
}
