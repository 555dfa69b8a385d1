package commands

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"pen/internal/admin/doctor"
	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/state"
)

// Probes find out why a server fails. `doctor` runs them when it is asked, and the node that has the clients
// runs them by itself for a service that fails. The results are part of the service's facts, and so of the
// one list of problems.

// Bounds of the search for causes, which asks name servers and the servers themselves.
const (
	maxSuspects    = 32
	suspectTimeout = 4 * time.Second
	searchEvery    = time.Minute                  // the least time between two searches that nobody has asked for
	causeLife      = searchEvery + 4*history.Step // it lasts until the next search has ended
)

// minSuspectRequests is how many requests a server must have failed before it is probed unasked.
const minSuspectRequests = 3

// A suspect is a server that has failed, or whose requests mostly do.
type suspect struct {
	*facts.Server
	service  *state.Service
	settings *state.Server
	getsHTTP bool

	cause facts.Problem // without a Kind: none was found
}

// isSuspect reports whether v has failed, or most of its latest requests have. A web server that does not
// understand a request answers with 400, so 4xx counts too.
func isSuspect(v *facts.Server) bool {
	share := v.Latest.ErrorShare + v.Latest.ClientErrorShare
	if v.Latest.Count == 0 && v.Requests != nil { // the figures of an older node
		share = v.Requests.ErrorShare + v.Requests.ClientErrorShare
	}
	return isBroken(v) || (v.Condition.GetsClients() && share > 0.5)
}

// suspects returns the failing servers of a service for which findCause has something to try: those that get
// HTTP requests or are configured by a host name.
func suspects(f *facts.Service, s *state.Service) (all []*suspect) {
	getsHTTP := f.Requests != nil
	for i := range f.Servers {
		v := &f.Servers[i]
		set := s.Server(s.Numbers.Slot(v.Number))
		if isSuspect(v) && set != nil && set.HasIP() && (getsHTTP || config.IsHostName(set.Address)) {
			all = append(all, &suspect{Server: v, service: s, settings: set, getsHTTP: getsHTTP})
		}
	}
	return all
}

// costsClients reports whether the suspect's failure reaches the clients of its service f. While other
// servers stand in for one that is down, it does not.
func (s *suspect) costsClients(f *facts.Service) bool {
	if isBroken(s.Server) {
		return f.Usable == 0
	}
	// Without new requests, only a cause that was found is worth another look.
	return s.Latest.Count >= minSuspectRequests && (!s.Latest.Stale || s.Cause != nil)
}

// A probeKey has all that a probe's result depends on in the settings, so a change discards the result.
type probeKey struct {
	service  string
	number   int
	address  netip.AddrPort
	tls      state.ServerTLS
	proxyOut state.ProxyHeader
	resolves bool
}

func (s *suspect) key() probeKey {
	return probeKey{
		service:  s.service.Name,
		number:   s.Number,
		address:  netip.AddrPortFrom(s.settings.IP, s.settings.Port),
		tls:      s.service.ServerTLS,
		proxyOut: s.service.ProxyOut,
		resolves: s.service.Resolve > 0,
	}
}

func (s *suspect) findCause(ctx context.Context) {
	p := &s.cause
	p.Service, p.Server = s.service.Name, strconv.Itoa(s.Number)
	if moved := s.newAddress(ctx); moved.IsValid() {
		p.Kind, p.Text = facts.ServerMoved, fmt.Sprintf("server %s: %s has the new address %v", s.Label(), s.settings.Host, moved)
		p.Why = fmt.Sprintf("pen still connects to %v", s.settings.IP)
		p.Fix = "set `resolve 10`, to look names up every 10 seconds"
	} else if s.getsHTTP {
		if what, fix := doctor.ProtocolMismatch(ctx, s.service, s.settings); what != "" {
			p.Kind, p.Text = facts.ServerProtocol, fmt.Sprintf("server %s %s", s.Label(), what)
			p.Why = "it does not understand the requests that pen sends"
			p.Fix = fix
		}
	}
}

// newAddress returns an address of the server's name, if the name has lost the one in use and pen will
// not notice that by itself.
func (s *suspect) newAddress(ctx context.Context) netip.Addr {
	if !isBroken(s.Server) || !config.IsHostName(s.settings.Address) || s.service.Resolve > 0 || len(s.service.Discoveries) > 0 {
		return netip.Addr{}
	}
	all, err := config.LookupHost(ctx, net.DefaultResolver, s.settings.Host, []netip.Addr{s.settings.IP})
	if err != nil || len(all) == 0 || slices.Contains(all, s.settings.IP) {
		return netip.Addr{}
	}
	return all[0]
}

// serverCauses keeps the results of the probes for causeLife. The zero value is ready, and safe for concurrent
// use.
type serverCauses struct {
	mu      sync.Mutex
	results map[probeKey]searchResult // guarded by mu
}

type searchResult struct {
	at    time.Time
	cause facts.Problem // without a Kind: none was found
}

func (c *serverCauses) resultOf(s *suspect) searchResult {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results[s.key()]
}

// search probes up to maxSuspects servers at once, and returns how many it has left out.
func (c *serverCauses) search(ctx context.Context, all []*suspect) (omitted int) {
	probed := all[:min(len(all), maxSuspects)]
	ctx, cancel := context.WithTimeout(ctx, suspectTimeout)
	defer cancel()
	var searching sync.WaitGroup
	for _, s := range probed {
		searching.Go(func() { s.findCause(ctx) })
	}
	searching.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.results == nil {
		c.results = map[probeKey]searchResult{}
	}
	maps.DeleteFunc(c.results, func(_ probeKey, r searchResult) bool { return time.Since(r.at) > causeLife })
	for _, s := range probed {
		c.results[s.key()] = searchResult{time.Now(), s.cause}
	}
	return len(all) - len(probed)
}

// attach sets the Cause of the servers of f that still fail, and reports whether it has set any. s has the
// settings of f.
func (c *serverCauses) attach(f *facts.Service, s *state.Service) (found bool) {
	for _, v := range suspects(f, s) {
		if r := c.resultOf(v); r.cause.Kind != "" && time.Since(r.at) <= causeLife {
			v.Cause = &r.cause
			found = true
		}
	}
	return found
}

// due returns the servers of f that are to be probed now, although nobody has asked.
func (c *serverCauses) due(f *facts.Service, s *state.Service) []*suspect {
	return slices.DeleteFunc(suspects(f, s), func(v *suspect) bool {
		return f.Maintenance != "" || !v.costsClients(f) || time.Since(c.resultOf(v).at) < searchEvery
	})
}

// watchServers probes the servers that are due, until ctx ends. A standby shows the holder's results.
func (h *Handler) watchServers(ctx context.Context) {
	for !h.SkipProbes && wait.Sleep(ctx, ticks.Until(history.Step)) {
		if self := h.selfStatus(); self.standsBy() || self.Witness {
			continue
		}
		var all []*suspect
		report := sync.OnceValue(h.Proxy.Report)
		for _, s := range h.State.View().Services {
			if h.mayFail(s) {
				all = append(all, h.causes.due(new(h.serviceFacts(report(), s)), s)...)
			}
		}
		h.causes.search(ctx, all) // the rest are due at the next step
	}
}

// mayFail reports whether a server of s is down, or has failed most of its latest requests. It spares sound
// services the cost of their facts.
func (h *Handler) mayFail(s *state.Service) bool {
	for slot, c := range h.responses(s) {
		o := h.latestOfServers.Outcomes(history.Key{Service: s.Name, Server: slot}, requestsOf(&c), time.Now())
		if slot >= 0 && o.ErrorShare+o.ClientErrorShare > 0.5 {
			return true
		}
	}
	return slices.ContainsFunc(s.Servers, func(v state.Server) bool { return isDown(s, &v) })
}

// probeServers probes all failing servers now, for `doctor`. It returns what it has left out.
func (h *Handler) probeServers(ctx context.Context) (unknown []string) {
	n, status := h.ownFacts(h.Proxy.Report())
	if status != nil {
		h.useHolderFigures(ctx, n, status)
	}
	var all []*suspect
	for i := range n.Services {
		if s := h.State.View().Service(n.Services[i].Name); s != nil {
			all = append(all, suspects(&n.Services[i], s)...)
		}
	}
	if omitted := h.causes.search(ctx, all); omitted > 0 {
		return []string{fmt.Sprintf("the names and protocols of %d more failing servers", omitted)}
	}
	return nil
}

// causeProblems returns what the probes have found about the servers of s.
func causeProblems(s *facts.Service) (all []facts.Problem) {
	isOutage := misunderstandsAll(s)
	for i := range s.Servers {
		if cause := s.Servers[i].Cause; cause != nil {
			p := *cause
			p.Severe = isOutage
			all = append(all, p)
		}
	}
	return all
}

// misunderstandsAll reports whether s has servers that get clients, and none of them understands its requests.
func misunderstandsAll(s *facts.Service) bool {
	mayUnderstand := func(v facts.Server) bool {
		return v.Condition.GetsClients() && (v.Cause == nil || v.Cause.Kind != facts.ServerProtocol)
	}
	return s.Usable > 0 && s.Maintenance == "" && !slices.ContainsFunc(s.Servers, mayUnderstand)
}

// hasExplanation reports whether a probe has found why v fails. The protocol at the clients' port does not
// explain a failure at another one.
func hasExplanation(v *facts.Server) bool {
	return v.Cause != nil && (v.Cause.Kind != facts.ServerProtocol || !failsAtCheckPort(v))
}
