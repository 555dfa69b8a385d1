// Package dns keeps the addresses of servers that are configured by host name up to date, and discovers
// servers in DNS.
package dns

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/config"
	"pen/state"
)

// Bounds of looking names up again.
const (
	maxLookups      = 8                // concurrent lookups
	lookupTimeout   = 25 * time.Second // for one lookup; a silent name server costs 5 s for each search domain
	proposeTimeout  = 5 * time.Second  // for committing the new addresses
	roundTimeout    = 30 * time.Second // for all names of a service; the next round has another order
	logInterval     = time.Minute      // between two log messages about one name
	jitterDivisor   = 10               // the interval varies by up to 1/jitterDivisor
	unresolvedRetry = 10               // seconds between lookups of a name without an address
)

// Refresher resolves the names of servers again, for services with `resolve` and for servers
// without an address, and proposes the changes. Only the leader does so: addresses are part of the
// state, and nodes that resolved names themselves could disagree about where a client's server is.
type Refresher struct {
	log     *slog.Logger
	lookup  func(ctx context.Context, host string, inUse []netip.Addr) ([]netip.Addr, error)
	node    Node
	leads   func() bool
	view    func() *state.View
	watch   func() <-chan struct{}
	propose func(context.Context, []state.Op) error

	// unresolved are the names that did not resolve when this node read its files, so their
	// addresses may be stale. Each is retried until it resolves once.
	unresolved map[string]bool

	schedule map[uint32]refreshTime // by ID of the service
	results  map[string]*nameResult // by subject, see isNews

	Lookups, Failures, Moves atomic.Uint64
}

// refreshTime is when the names of a service are looked up next.
type refreshTime struct {
	every int // seconds
	at    time.Time
}

// nameResult is what became of a name.
type nameResult struct {
	failed   bool
	loggedAt time.Time // when it was last logged
	seen     time.Time
}

// views is a state that others change.
type views interface {
	View() *state.View
	Watch() <-chan struct{}
}

// NewRefresher returns a Refresher that uses the system's resolver. leads reports whether this node
// is the leader.
func NewRefresher(v views, node Node, leads func() bool, propose func(context.Context, []state.Op) error, log *slog.Logger) *Refresher {
	return &Refresher{
		log: log, node: node, leads: leads, view: v.View, watch: v.Watch, propose: propose,
		lookup: func(ctx context.Context, host string, inUse []netip.Addr) ([]netip.Addr, error) {
			return config.LookupHost(ctx, net.DefaultResolver, host, inUse)
		},
		schedule: map[uint32]refreshTime{}, results: map[string]*nameResult{}, unresolved: map[string]bool{},
	}
}

// Retry makes Run look up a name until it resolves. Call it before Run.
func (r *Refresher) Retry(host string) { r.unresolved[host] = true }

// Run works until ctx ends.
func (r *Refresher) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := r.watch()
		next := r.refreshExpired(ctx, time.Now())
		var timer <-chan time.Time
		if !next.IsZero() {
			timer = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
		case <-timer:
		case <-changed:
		}
	}
}

// refreshExpired refreshes the services that are due, and returns when the next one is; zero if
// there is none.
func (r *Refresher) refreshExpired(ctx context.Context, now time.Time) (next time.Time) {
	v := r.view()
	wanted := map[uint32]bool{}
	for _, s := range v.Services {
		every := r.intervalOf(s)
		if every <= 0 {
			continue
		}
		wanted[s.ID] = true
		period := time.Duration(every) * time.Second
		d, known := r.schedule[s.ID]
		switch {
		case !known || d.every != every:
			// The first time is random within the period, so that services do not all resolve at
			// once. A changed period restarts the schedule.
			d = refreshTime{every, now.Add(rand.N(period))}
		case !now.Before(d.at):
			if r.leads() {
				r.refresh(ctx, s)
			}
			d.at = time.Now().Add(jittered(period))
		}
		r.schedule[s.ID] = d
		if next.IsZero() || d.at.Before(next) {
			next = d.at
		}
	}
	for id := range r.schedule {
		if !wanted[id] {
			delete(r.schedule, id)
		}
	}
	return next
}

// intervalOf is after how many seconds names of s are looked up; 0: never.
func (r *Refresher) intervalOf(s *state.Service) int {
	if !slices.ContainsFunc(Servers(s), r.isUnresolved) {
		return s.Resolve
	}
	if s.Resolve > 0 {
		return min(s.Resolve, unresolvedRetry)
	}
	return unresolvedRetry
}

// isUnresolved reports whether the address of a slot is missing, or may be old.
func (r *Refresher) isUnresolved(sl Server) bool {
	return !sl.HasIP() || r.unresolved[sl.Host]
}

// refresh looks up the server names of a service and proposes the addresses that have changed. Without
// `resolve`, it looks up only the names that are still unresolved.
func (r *Refresher) refresh(ctx context.Context, s *state.Service) {
	slots := Servers(s)
	if s.Resolve <= 0 {
		slots = slices.DeleteFunc(slots, func(sl Server) bool { return !r.isUnresolved(sl) })
	}
	moves := r.movesAfter(s, slots, r.lookupAll(ctx, slots))
	if len(moves) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if err := r.propose(ctx, moves); err != nil {
		if ctx.Err() == nil {
			r.log.Warn("new addresses of servers are not taken over", "service", s.Name, "err", err)
		}
		return
	}
	r.Moves.Add(uint64(len(moves)))
	for _, op := range moves {
		m := op.(state.UpdateServerIP)
		if m.To == state.Withdrawn {
			r.log.Warn("a server loses its address, which its name no longer has", "service", s.Name, "server", s.Numbers.Of(m.Index),
				"name", m.Was.Host, "was", m.Was.IP)
			continue
		}
		r.log.Info("server has another address", "service", s.Name, "server", s.Numbers.Of(m.Index),
			"name", m.Was.Host, "was", m.Was.IP, "is", m.To)
	}
}

// movesAfter returns the operations that give the servers in slots the addresses in the answers.
func (r *Refresher) movesAfter(s *state.Service, slots []Server, answers map[string][]netip.Addr) (moves []state.Op) {
	rules := config.NewAddressRules(r.node.Local(), r.view())
	failed := sync.OnceValue(func() map[int]bool { return failedIn(r.node, s) })
	move := func(sl Server, to netip.Addr) {
		moves = append(moves, state.UpdateServerIP{Service: s.Name, Index: sl.index, Was: sl.Address, To: to})
	}
	for _, group := range groupByName(slots) {
		found, isAnswered := answers[group[0].Host]
		usable := r.usableFor(rules, s, group[0], found)
		if len(usable) > 0 {
			delete(r.unresolved, group[0].Host)
			for i, to := range assignAddrs(group, usable) {
				if to != group[i].IP {
					move(group[i], to)
				}
			}
			continue
		}
		for _, sl := range group {
			if !sl.HasIP() || s.Resolve <= 0 {
				continue
			}
			// The address of a failed server without a name is free, and its next owner is a stranger.
			isFree := isAnswered && failed()[sl.index]
			if isFree || rules.Refusal(s, netip.AddrPortFrom(sl.IP, sl.Port)) != nil {
				move(sl, state.Withdrawn)
			}
		}
	}
	return moves
}

// usableFor returns those addresses of its name that a server can have, and logs when others are left out.
func (r *Refresher) usableFor(rules *config.AddressRules, s *state.Service, sl Server, found []netip.Addr) []netip.Addr {
	if len(found) == 0 {
		return nil
	}
	usable, leftOut := rules.Filter(s, sl.Port, found)
	if len(usable) == 0 {
		r.Failures.Add(1)
	}
	if r.isNews(fmt.Sprint(s.Name, " ", sl.Host, " ", sl.Port), leftOut != nil, time.Now()) && leftOut != nil {
		r.log.Warn("an address of a server's name is left out", "service", s.Name, "name", sl.Host, "err", leftOut)
	}
	return usable
}

// lookupAll looks up the names of slots, each once. A name that does not exist has no addresses in the result.
// One about which the name servers have said nothing is not in the result.
func (r *Refresher) lookupAll(ctx context.Context, slots []Server) map[string][]netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	var mu sync.Mutex
	answers := map[string][]netip.Addr{}
	asked := map[string]error{}
	var wait sync.WaitGroup
	places := make(chan struct{}, maxLookups)
	for host, inUse := range addressesByName(slots) { // in random order, so that a slow round starves no name
		places <- struct{}{}
		wait.Go(func() {
			defer func() { <-places }()
			all, err := r.lookupOne(ctx, host, inUse)
			mu.Lock()
			defer mu.Unlock()
			asked[host] = err
			if err == nil || isAbsent(err) {
				answers[host] = all
			}
		})
	}
	wait.Wait()
	for host, err := range asked {
		if ctx.Err() != nil && errors.Is(err, context.Canceled) {
			continue // this process ends
		}
		r.logResult(host, err)
	}
	return answers
}

// addressesByName returns the names of slots, each with the addresses that it has now.
func addressesByName(slots []Server) map[string][]netip.Addr {
	all := map[string][]netip.Addr{}
	for _, sl := range slots {
		addrs := all[sl.Host]
		if sl.HasIP() {
			addrs = append(addrs, sl.IP)
		}
		all[sl.Host] = addrs
	}
	return all
}

// lookupOne resolves one name.
func (r *Refresher) lookupOne(ctx context.Context, host string, inUse []netip.Addr) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	r.Lookups.Add(1)
	all, err := r.lookup(ctx, host, inUse)
	if err != nil {
		r.Failures.Add(1)
		return nil, err
	}
	good := serverAddrs(r.node.Local().ForAllNodes(host, all, inUse))
	if len(good) == 0 {
		r.Failures.Add(1)
		return nil, errNoAddress(host)
	}
	return good, nil
}

// serverAddrs returns the addresses that can be a machine's, each once.
func serverAddrs(all []netip.Addr) (good []netip.Addr) {
	for _, a := range all {
		a = a.Unmap()
		if a.IsValid() && !a.IsUnspecified() && !a.IsMulticast() && a != state.Withdrawn && !slices.Contains(good, a) {
			good = append(good, a)
		}
	}
	return good
}

func errNoAddress(host string) error {
	return &net.DNSError{Name: host, Err: "no address that a server can have", IsNotFound: true}
}

// isAbsent reports whether err is the name servers' answer that there is no such name or record.
func isAbsent(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}

// logResult logs when a name stops or resumes resolving.
func (r *Refresher) logResult(host string, err error) {
	switch {
	case !r.isNews(host, err != nil, time.Now()):
	case err != nil:
		r.log.Warn("a server's name does not resolve; a working server keeps its address", "name", host, "err", err)
	default:
		r.log.Info("a server's name resolves again", "name", host)
	}
}

// isNews reports whether a subject has begun or ceased to fail, at most once per logInterval.
func (r *Refresher) isNews(subject string, failed bool, now time.Time) bool {
	n := r.results[subject]
	if n == nil {
		maps.DeleteFunc(r.results, func(_ string, old *nameResult) bool { return now.Sub(old.seen) > 24*time.Hour })
		n = &nameResult{}
		r.results[subject] = n
	}
	n.seen = now
	if failed == n.failed || (!n.loggedAt.IsZero() && now.Sub(n.loggedAt) < logInterval) {
		return false
	}
	n.failed = failed
	n.loggedAt = now
	return true
}
