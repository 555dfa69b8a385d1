package proxy

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/localports"
	"pen/state"
)

// Local is what this node's own configuration adds to a view. The settings are cluster-wide, so a
// program, a public file or the use of a password counts only if this node's operator has named it
// too. The exceptions are the pages and passwords that are stored in a revision.
type Local struct {
	// Virtual replaces Options.Virtual. Configure resets the connections on addresses that are left out.
	Virtual []netip.Addr

	Programs    []string            // programs that may run as health checks
	PublicFiles []string            // error pages and ACME directories that may be served
	Passwords   []state.PasswordUse // where checks may send passwords
}

// Prepare opens the listeners and loads the files that view needs and that are still missing, and keeps
// them for the next Configure. It closes listeners from an earlier Prepare that view does not need. On
// error the listeners and the prepared certificates stay as they were. After Drain, or once Run has
// returned, it does nothing and returns nil.
func (p *Proxy) Prepare(view *state.View, local Local) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	p.opts.Virtual = uniqueAddrs(local.Virtual)
	p.files.allow(p.files.stored, local) // reads the passwords while this process still has the privileges
	// At startup pen serves without an unusable GeoIP database, and Configure logs a warning.
	if err := p.geoip.Prepare(view.Global.GeoIPDB); err != nil && p.base != nil {
		return fmt.Errorf("geoip_db: %w", err)
	}
	if err := p.files.prepare(view); err != nil {
		return err
	}
	certificates, err := p.prepareTLS(view)
	if err != nil {
		return err
	}
	if err := p.prepareListeners(view); err != nil {
		return err
	}
	p.preparedCerts = certificates
	return nil
}

// startsImpaired reports whether Options.StartImpaired is set and Run has not begun. The caller holds
// mu.
func (p *Proxy) startsImpaired() bool { return p.opts.StartImpaired && p.base == nil }

// Configure applies view and local. Clients see the change all at once, and are served while it is built.
//
// It uses the listeners that Prepare opened, opens any others, and only then closes those that are no
// longer needed. A service whose new listeners cannot all be opened keeps its old ones, which the
// error reports; everything else is still applied. Open connections and forwarded requests continue,
// even those of a removed service, unless their client is now banned or revoked, or their virtual address
// is removed. Timeouts and `on_down` still apply to them. For further requests see arrival, and for
// clients that wait see decideAgain. After Drain no listener is opened.
func (p *Proxy) Configure(view *state.View, local Local) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, err := p.build(p.opts.withConnLimits(view), local)
	p.grantCredits(c, view)
	if c.ofSettings {
		p.engine.betweenEvents(func() { p.publish(c) })
		p.engine.termsChanged.Send()
	} else {
		// The services and access lists are unchanged, except for server failures, bans or ACME data.
		// Clients can cause server failures, so such a change must not pause the loops.
		p.publish(c)
	}
	p.finish(c)
	return err
}

// change is a configuration that Proxy.build has made ready, for publish and finish to apply.
type change struct {
	view       *state.View
	services   []*builtService
	frontends  map[string]*frontend
	removed    []*frontend
	ofSettings bool // services or access lists change, beyond server failures, bans or ACME data
	ofAccess   bool // the change begins a new edition

	listeners   map[listenAddr]*listener // the listeners of both the old and the new configuration
	used        map[*listener]*frontend
	wereVirtual []netip.Addr
}

// build does the part of Configure that may block or fail. The result is usable despite an error.
func (p *Proxy) build(view *state.View, local Local) (*change, error) {
	before, oldLists := *p.frontends.Load(), p.acls
	c := &change{
		view:        view,
		frontends:   make(map[string]*frontend, len(view.Services)),
		listeners:   p.listeners(),
		wereVirtual: p.engine.sources.current.Load().virtual,
	}
	if err := p.geoip.SetFile(view.Global.GeoIPDB); err != nil {
		p.log.Warn("GeoIP database not usable, entries of access lists about countries match as before, or nobody", "err", err)
	}
	p.acls = p.acls.Compile(view, p.geoip)
	p.opts.Virtual = uniqueAddrs(local.Virtual)
	p.engine.sources.configure(view, p.opts.Virtual)
	p.files.allow(view.Files(), local)
	for _, sv := range view.Services {
		c.frontends[sv.Name] = p.frontendFor(before[sv.Name], view, sv)
	}
	for name, f := range before {
		if c.frontends[name] != f {
			c.removed = append(c.removed, f)
		}
	}
	var errs []error
	issued, routedTo := p.issuedFor(view), view.RoutedTo()
	behindTLS := view.BehindTLS()
	for _, sv := range view.Services {
		b, err := p.buildService(view, sv, c.frontends, &issued, behindTLS[sv.Name])
		b.routedTo = routedTo[sv.Name] && !p.closed
		c.services, errs = append(c.services, b), append(errs, err)
	}
	p.files.sweep()
	p.preparedCerts = nil
	if !p.closed {
		var err error
		c.used, err = p.assignListeners(view, c.frontends, c.listeners)
		errs = append(errs, err)
	}
	c.ofAccess = !p.acls.SameEntries(oldLists) ||
		slices.ContainsFunc(c.services, func(b *builtService) bool { return b.ofAccess })
	c.ofSettings = c.ofAccess ||
		len(c.removed) > 0 ||
		slices.ContainsFunc(c.services, (*builtService).changesSettings)
	return c, errors.Join(errs...)
}

// publish makes c visible to clients. It cannot fail, but may wait briefly for a lock.
func (p *Proxy) publish(c *change) {
	for _, b := range c.services {
		b.publish()
	}
	for _, f := range c.removed {
		f.removed.Store(true)
		f.openListeners.Store(nil)
		f.endTerms()
	}
	p.engine.publishEdition(c)
	linkFollowed(c.frontends)
	p.health.Allow(p.files.local.Programs, p.files.logins)
	p.frontends.Store(new(c.frontends))
}

// finish does the work that follows once c is published, such as starting services and closing unused
// listeners. It may wait for the loops.
func (p *Proxy) finish(c *change) {
	if c.ofSettings && slices.ContainsFunc(c.services, func(b *builtService) bool { return b.trust.Revocations() != nil }) {
		p.closeRevoked()
	}
	p.setTicketKeys(c.view)
	for _, b := range c.services {
		b.finish(p.engine)
	}
	// The connections of draining nodes are counted again, since a service may have a new table of
	// client limits.
	p.countForeign()
	onStandby := p.servedOnStandby(c.view)
	for _, f := range c.frontends {
		f.backend.SetServedOnStandby(onStandby[f.name] || p.supervises(f))
		p.startBackground(f)
		for _, ln := range f.listeners {
			p.engine.configureListener(ln, f.settings.Load())
		}
	}
	p.health.Update()
	if c.ofAccess {
		for _, l := range p.engine.runningLoops() {
			l.post((*loop).decideQueuedAgain)
		}
	}
	for _, f := range c.removed {
		if f.stop != nil {
			f.stop()
			p.background.Go(func() { p.shed(p.base, f) })
		}
	}
	p.retireUnused(c.listeners, c.used)
	p.engine.enforceBans(p.acls.Bans)
	p.engine.resetOnRemoved(c.wereVirtual)
}

// CheckPorts reports problems with this machine's local port range that affect a service: for its
// listener, and for its connections to servers.
func CheckPorts(sv *state.Service) (listener, connections error) { return localports.Check(sv) }

// linkFollowed resolves each service's follow setting to the service that it names.
func linkFollowed(fronts map[string]*frontend) {
	for _, f := range fronts {
		var followed *backend.Service
		if other := fronts[f.backend.Spec().Follow]; other != nil && other != f {
			followed = other.backend
		}
		f.backend.Follow(followed)
	}
}
