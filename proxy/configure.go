package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"pen/proxy/internal/localports"
	"pen/proxy/internal/wait"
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

func (at listenAddr) String() string {
	if at.path != "" {
		return at.path
	}
	return at.addr.String()
}

// Prepare opens the listeners and reads the certificates that view needs and that are not there yet, and keeps
// them for the Configure that follows; what an earlier Prepare left and view does
// not need is closed. An error changes nothing. After Drain or Run there is
// nothing to open any more, and no error.
func (p *Proxy) Prepare(view *state.View) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	if err := p.geoip.Prepare(view.Global.GeoIPDB); err != nil && p.base != nil {
		return fmt.Errorf("geoip_db: %w", err)
	} // at the start pen serves without, and Configure says so
	if err := p.files.prepare(view); err != nil {
		return err
	}
	certificates, err := p.prepareTLS(view)
	if err != nil {
		return err
	}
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
			ln, err := p.listen(at, sv)
			if err != nil {
				return p.closeAll(fresh, err)
			}
			fresh[at] = ln
		}
	}
	for at, ln := range p.prepared {
		if !wanted[at] {
			p.engine.retire(ln)
			delete(p.prepared, at)
		}
	}
	for at, ln := range fresh {
		p.prepared[at] = ln
	}
	p.preparedCerts = certificates
	return nil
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

// Configure makes view the configuration. Listeners that Prepare opened are used,
// others are opened now, and only then are those closed that nobody needs any
// more. A service whose new listeners can not all be opened keeps its old ones, and
// the error says so; all else is in force nevertheless. Connections that stand
// stay as they are, also those of a service that is gone. After Drain the
// settings count for those connections, and nobody listens.
func (p *Proxy) Configure(view *state.View) error {
	view = p.opts.withConnLimits(view)
	p.mu.Lock()
	defer p.mu.Unlock()
	before := *p.frontends.Load()
	after := make(map[string]*frontend, len(view.Services))
	all := p.listeners()
	if err := p.geoip.SetFile(view.Global.GeoIPDB); err != nil {
		p.log.Warn("GeoIP database not usable, entries of access lists about countries match as before, or nobody", "err", err)
	}
	p.acls = p.acls.Compile(view, p.geoip)
	var errs []error
	for _, sv := range view.Services {
		f := p.frontendFor(before[sv.Name], view, sv)
		errs = append(errs, p.configureTLS(f, sv), p.files.configure(f, &sv.Settings))
		after[sv.Name] = f
	}
	followEachOther(after)
	configureRoutes(view, after)
	p.files.sweep()
	p.preparedCerts = nil
	var used map[*listener]*frontend
	if !p.closed {
		var err error
		used, err = p.assignListeners(view, after, all)
		errs = append(errs, err)
	}
	p.frontends.Store(&after)
	p.setTicketKeys(view)
	routedTo := view.RoutedTo()
	for _, f := range after {
		f.routedTo.Store(routedTo[f.name] && !p.closed)
		p.startBackground(f)
		open := slices.Clone(f.listeners)
		f.openListeners.Store(&open)
		for _, ln := range open {
			p.engine.attachListener(ln, f)
		}
		f.idlers.wakeup.Send()
	}
	p.retrier.wakeUp()
	p.health.update()
	for name, f := range before {
		if after[name] == f {
			continue
		}
		f.openListeners.Store(nil)
		if f.stop != nil {
			f.stop()
		}
	}
	clear(p.prepared)
	for _, ln := range all {
		if used[ln] == nil {
			p.engine.retire(ln)
		}
	}
	return errors.Join(errs...)
}

// frontendFor returns the frontend for sv: the one there was, if it was the same
// service, with its new settings.
func (p *Proxy) frontendFor(f *frontend, view *state.View, sv *state.Service) *frontend {
	if f == nil || f.id != sv.ID {
		f = &frontend{service: newService(p.log, p.opts.Propose, sv)}
		f.idlers.wakeup, f.fullSignal = wait.NewSignal(), wait.NewSignal()
		f.silence = cmp.Or(p.opts.silence, f.silence)
		f.retrier = p.retrier
		f.transitionHook = &transitionHook{notify: p.opts.OnServerTransition, serving: p.serving, shared: p.opts.Shared}
		f.affinity.Clock, f.reporter.clock = p.opts.Clock, p.opts.Clock
	}
	f.configure(view, sv, p.acls)
	old := f.settings.Swap(&sv.Settings)
	f.limitClients(sv, p.engine)
	if old != nil && (old.Idle != sv.Idle || old.Protocol != sv.Protocol || old.Timeout != sv.Timeout) {
		p.engine.resetTimers(f)
	}
	return f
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

// CheckPorts tells what is to be said of the local ports of this machine, as far as a service
// depends on them: for its listener, and for its connections to servers.
func CheckPorts(sv *state.Service) (listener, connections error) { return localports.Check(sv) }
