package proxy

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/health"
	"pen/proxy/internal/acl"
	"pen/proxy/internal/affinity"
	"pen/proxy/internal/balance"
	"pen/proxy/internal/wait"
	"pen/state"
)

// propose hands a command to the replicated state, see Options.Propose.
type propose func(context.Context, state.Command) (state.Result, error)

// proposeNothing stands for a state that nobody can change.
func proposeNothing(context.Context, state.Command) (state.Result, error) {
	return state.Result{}, errors.ErrUnsupported
}

// service is the running side of a state.Service: it finds servers for clients
// and keeps what only this node knows. Everything but configure is safe for all
// loops at once and takes no lock that is held for long.
type service struct {
	name string
	id   uint32
	log  *slog.Logger

	config      atomic.Pointer[serviceConfig]
	affinity    *affinity.Table
	reporter    *failureReporter
	connNumbers connNumbers             // of connections
	followed    atomic.Pointer[service] // whose memory counts first; nil: nobody's
	retrier     *retrier                // of servers that have failed; nil: their time counts
	verdicts
	transitionHook *transitionHook // nil: nobody is told

	lastRoundRobin atomic.Int64  // what round robin chose last
	lastReturn     atomic.Int64  // state.Time at which a server was back last, see presence
	startingTurn   atomic.Uint64 // choices made while servers were starting
	current        atomic.Int32  // index of the server tried last
	pending        atomic.Int64  // attempts under way
	unanswered     atomic.Int64  // connections, see addUnanswered
	gone           wait.Signal   // a server may be gone, see closeGone
	lostServer     atomic.Uint64 // connections that ended for that
	anyHanging     atomic.Bool   // a server hangs, see hangFilterFor
	silenceMu      sync.Mutex    // held while a server is marked as silent, so that not too many are
	silence        time.Duration // silenceTimeout, less in tests
	failovers      atomic.Uint64
	refused        [refusals]atomic.Uint64
	lastRefused    [refusals]lastRefused
	queue          clientQueue
	portWarnings   logLimiter // of warnings that there are none

	// For configure, which has one caller at a time.
	removed []*server // no longer in a slot, but still with connections
}

// serviceConfig is what a view says about the service, made ready for use. It never
// changes, but the servers in it do.
type serviceConfig struct {
	*state.Service
	acls          *acl.Lists
	slots         []serverSlot // index-aligned with Servers
	emergency     *serverSlot
	abuse         *serverSlot
	algorithm     balance.Method
	equalWeights  bool              // no server has a weight
	machines      *balance.Machines // of the servers, with `hash machine`
	retriesFailed bool              // servers that have failed are tried, see retrier
	check         *health.Check     // of all servers; nil: none
	verdicts      *verdicts
	protocols     []string // see clientProtocols
}

// serverSlot is a slot of the list of servers and the server in it.
type serverSlot struct {
	server     *server
	usable     bool
	soft, hard int
	weight     int
	prio       int
	acl        state.List
	key        uint64
}

// newService returns the running side of sv, which configure has yet to tell
// what to do. It starts nothing; see run.
func newService(log *slog.Logger, propose propose, sv *state.Service) *service {
	s := &service{name: sv.Name, id: sv.ID, log: log, silence: silenceTimeout, gone: wait.NewSignal()}
	if propose == nil {
		propose = proposeNothing
	}
	s.queue.begun = wait.NewSignal()
	s.affinity = affinity.New(log, propose, sv)
	s.reporter = newFailureReporter(log, propose, sv.Name)
	return s
}

// run keeps the state informed of what the service learns, until ctx ends; then
// it tells what it still knows, for a second at most, and returns.
func (s *service) run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { s.reporter.run(ctx) })
	wg.Go(func() { s.runQueue(ctx) })
	s.affinity.Run(ctx)
	wg.Wait()
}

// configure makes sv, which is of that view, what counts; l are the compiled lists
// of the view. It has one caller at a time. Connections that stand are not touched.
func (s *service) configure(view *state.View, sv *state.Service, l *acl.Lists) {
	old := s.config.Load()
	s.connNumbers.grow(sv.ConnMax)
	s.affinity.Configure(sv)
	cfg := &serviceConfig{Service: sv, acls: l, algorithm: balance.MethodOf(&sv.Settings), equalWeights: true, check: configureCheck(s.log, sv), verdicts: &s.verdicts}
	cfg.retriesFailed = s.retrier != nil && sv.Protocol == state.TCP && sv.DirectLink == "" && (!sv.Transparent || sv.Source.IsValid()) && sv.Health.Check != "none"
	cfg.protocols = clientProtocols(&sv.Settings, view.Level())
	servers := s.existingServers(old)
	marked := markOrigin{ambiguous: view.Level() < 3, now: s.reporter.clock.At(time.Now())}
	duplicates := map[uint64]uint64{}
	cfg.slots = make([]serverSlot, len(sv.Servers))
	for i := range sv.Servers {
		cfg.slots[i] = s.newSlot(servers, i, &sv.Servers[i], marked)
		cfg.equalWeights = cfg.equalWeights && sv.Servers[i].Weight == 0
		// The same address in two slots is two servers, also for the hash.
		key := cfg.slots[i].key
		cfg.slots[i].key += duplicates[key]
		duplicates[key]++
	}
	if sv.Hash == state.HashMachine {
		cfg.machines = machinesOf(sv.Servers)
	}
	cfg.emergency = s.specialSlot(servers, state.Emergency, sv.Emergency, marked)
	cfg.abuse = s.specialSlot(servers, state.Abuse, sv.Abuse, marked)
	s.config.Store(cfg)
	s.updateAllDownPolicy()
	s.syncTransitions(cfg, old)
	s.notePresences(cfg, old, marked.now)
	s.serveQueue(math.MaxInt)
	s.removed = s.removed[:0]
	for _, v := range servers {
		if v.conns.Load() > 0 {
			s.removed = append(s.removed, v)
		}
	}
	if cfg.noneWeighted() && !old.noneWeighted() {
		s.log.Warn("weight is on, but no server has a weight: nobody is served", "service", s.name)
	}
}

// machinesOf finds the servers that are on one machine.
func machinesOf(servers []state.Server) *balance.Machines {
	m := &balance.Machines{}
	for i := range servers {
		if machine := servers[i].Machine(); machine.IsValid() && !machine.IsUnspecified() {
			m.Add(i, machine)
		}
	}
	return m
}

// existingServers returns the servers that there were.
func (s *service) existingServers(old *serviceConfig) map[serverKey]*server {
	all := map[serverKey]*server{}
	for _, v := range s.removed {
		all[v.serverKey] = v
	}
	if old == nil {
		return all
	}
	for i := range old.slots {
		v := old.slots[i].server
		all[v.serverKey] = v
	}
	for _, slot := range []*serverSlot{old.emergency, old.abuse} {
		if slot != nil {
			all[slot.server.serverKey] = slot.server
		}
	}
	return all
}

// newSlot fills a slot, if it can with a server that was there already, which it
// takes from the existing.
func (s *service) newSlot(existing map[serverKey]*server, i int, srv *state.Server, marked markOrigin) serverSlot {
	id := serverKeyOf(i, srv)
	v := existing[id]
	if v == nil {
		v = newServer(id, srv, marked)
	} else {
		delete(existing, id)
		if v.updateFrom(srv, marked) {
			s.reporter.queue(v)
		}
	}
	return serverSlot{
		server: v, usable: srv.Usable(), soft: srv.Soft, hard: srv.Hard,
		weight: srv.Weight, prio: srv.Prio, acl: srv.ACL, key: v.key(),
	}
}

func (s *service) specialSlot(existing map[serverKey]*server, i int, srv *state.Server, marked markOrigin) *serverSlot {
	if srv == nil {
		return nil
	}
	slot := s.newSlot(existing, i, srv, marked)
	return &slot
}

// noneWeighted reports whether the choice by weight finds nobody to serve, whoever
// fails or recovers.
func (cfg *serviceConfig) noneWeighted() bool {
	return cfg != nil && cfg.Weight && !cfg.Prio && cfg.equalWeights && len(cfg.slots) > 0
}

// slot returns the slot with that index, or nil.
func (cfg *serviceConfig) slot(i int) *serverSlot {
	switch {
	case i == state.Emergency:
		return cfg.emergency
	case i == state.Abuse:
		return cfg.abuse
	case i >= 0 && i < len(cfg.slots):
		return &cfg.slots[i]
	}
	return nil
}

// allSlots are the slots, those of the emergency and the abuse server included.
func (cfg *serviceConfig) allSlots() iter.Seq[*serverSlot] {
	return func(yield func(*serverSlot) bool) {
		for i := state.Abuse; i < len(cfg.slots); i++ {
			if slot := cfg.slot(i); slot != nil && !yield(slot) {
				return
			}
		}
	}
}

// usable reports whether index i is a regular server that is there.
func (cfg *serviceConfig) usable(i int) bool {
	return i >= 0 && i < len(cfg.slots) && cfg.slots[i].usable
}
