package proxy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"pen/proxy/internal/localports"
	"pen/proxy/internal/wait"
	"pen/state"
)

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
	linkFollowed(after)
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

// CheckPorts tells what is to be said of the local ports of this machine, as far as a service
// depends on them: for its listener, and for its connections to servers.
func CheckPorts(sv *state.Service) (listener, connections error) { return localports.Check(sv) }
