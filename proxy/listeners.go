package proxy

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"pen/state"
)

// listenAddr is where a listener is: the same place is the same listener, whichever
// service it feeds, so that services may exchange their addresses.
type listenAddr struct {
	addr netip.AddrPort
	path string
	udp  bool
	// service tells listeners apart that leave the port to the kernel.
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

// SetVirtual replaces Options.Virtual. It counts from the next Configure.
func (p *Proxy) SetVirtual(addrs []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.opts.Virtual = uniqueAddrs(addrs)
}

// isVirtual reports whether a is one of the addresses that may be elsewhere now.
func (o *Options) isVirtual(a netip.Addr) bool { return slices.Contains(o.Virtual, a.Unmap()) }

// listenAddrsOf returns where a service wants to listen: nowhere, at one place, or with
// a port alone on each virtual address.
func (p *Proxy) listenAddrsOf(sv *state.Service) (all []listenAddr) {
	switch path := sv.Listen.Path(); {
	case sv.Listen.Text == "", sv.DirectLink != "":
		return nil
	case path != "":
		return []listenAddr{{path: path, udp: sv.Protocol == state.UDP}}
	case len(p.opts.Virtual) == 0 || !sv.Listen.Bare():
		all = []listenAddr{{addr: sv.Listen.Addr}}
	default:
		for _, a := range p.opts.Virtual {
			all = append(all, listenAddr{addr: netip.AddrPortFrom(a, sv.Listen.Addr.Port())})
		}
	}
	for i := range all {
		all[i].udp = sv.Protocol == state.UDP
		if sv.Listen.Addr.Port() == 0 {
			all[i].service = sv.Name
		}
	}
	return all
}

// addrTakenError is the error where two services want the same place.
func addrTakenError(at listenAddr) error {
	return fmt.Errorf("listen on %s: another service listens there", at)
}

// closeAll closes listeners that are of no use after all.
func (p *Proxy) closeAll(fresh map[listenAddr]*listener, err error) error {
	for _, ln := range fresh {
		p.engine.retire(ln)
	}
	return err
}

// listeners returns every listener there is. The caller holds mu.
func (p *Proxy) listeners() map[listenAddr]*listener {
	all := map[listenAddr]*listener{}
	for at, ln := range p.prepared {
		all[at] = ln
	}
	for _, f := range *p.frontends.Load() {
		for _, ln := range f.listeners {
			all[ln.listenAddr] = ln
		}
	}
	return all
}

// listen opens a listener that accepts nobody yet. The caller holds mu.
func (p *Proxy) listen(at listenAddr, sv *state.Service) (*listener, error) {
	if at.udp && at.path != "" {
		return nil, fmt.Errorf("listen on %s: a service with protocol udp listens on a port, not on a path", at)
	}
	ln, err := p.engine.open(at, &sv.Settings, p.listeners())
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", at, err)
	}
	return ln, nil
}

// assignListeners gives each frontend its listeners out of all, or new ones, and returns
// who has which. First come those that stay where they are, so that nobody takes
// a listener away from under a service that could not move.
func (p *Proxy) assignListeners(view *state.View, fronts map[string]*frontend, all map[listenAddr]*listener) (map[*listener]*frontend, error) {
	var errs []error
	var stuck []*frontend
	used := map[*listener]*frontend{}
	for _, sv := range view.Services {
		f, places := fronts[sv.Name], p.listenAddrsOf(sv)
		for _, ln := range f.listeners {
			if slices.Contains(places, ln.listenAddr) {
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

// listenersFor finds or opens all listeners that a service needs, or changes nothing.
func (p *Proxy) listenersFor(f *frontend, sv *state.Service, all map[listenAddr]*listener, used map[*listener]*frontend) (got listenerList, err error) {
	var moved listenerList
	fresh := map[listenAddr]*listener{}
	for _, at := range p.listenAddrsOf(sv) {
		ln := all[at]
		switch {
		case ln == nil:
			if ln, err = p.listen(at, sv); err == nil {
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
	for at, ln := range fresh {
		all[at], used[ln] = ln, f
	}
	return got, nil
}

// keepListeners lets a service that could not move keep what it had, but for what
// other services have taken over.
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

// clearStaleSocket removes a socket that a process left behind. One that somebody
// listens on, and a file that is no socket, are left alone.
func clearStaleSocket(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // whatever is wrong, bind will say it
	}
	if info.Mode().Type() != fs.ModeSocket {
		return syscall.EADDRINUSE
	}
	c, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		c.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return syscall.EADDRINUSE
	}
	return os.Remove(path)
}

// closeListeners closes every listener for good.
func (p *Proxy) closeListeners() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for at, ln := range p.prepared {
		p.engine.retire(ln)
		delete(p.prepared, at)
	}
	for _, f := range *p.frontends.Load() {
		f.openListeners.Store(nil)
		f.routedTo.Store(false)
		for _, ln := range f.listeners {
			p.engine.retire(ln)
		}
		f.listeners = nil
	}
}

// Address returns where a service really listens ("127.0.0.1:34567", a path),
// or nothing; several places are separated by commas. It differs from what was
// asked for where the port was 0.
func (p *Proxy) Address(name string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.frontend(name)
	if f == nil {
		return ""
	}
	var all []string
	for _, ln := range f.listeners {
		all = append(all, ln.String())
	}
	return strings.Join(all, ",")
}

// listenerList are listeners in the order of their places.
type listenerList []*listener

// listenersInUse returns the listeners that feed f.
func (f *frontend) listenersInUse() listenerList {
	if listenerList := f.openListeners.Load(); listenerList != nil {
		return *listenerList
	}
	return nil
}

// nextListener returns which of the listeners is the first to get a place: the one behind that
// where a client was taken in last. So clients that wait at several get places by turns.
func (f *frontend) nextListener(open listenerList) int {
	if len(open) < 2 {
		return 0
	}
	return slices.Index(open, f.lastAccepted.Load()) + 1
}

// noteAccept notes where a client was taken in.
func (f *frontend) noteAccept(ln *listener) {
	if len(f.listenersInUse()) > 1 {
		f.lastAccepted.Store(ln)
	}
}
