// Package proxy is the data plane: it accepts clients, chooses a server for
// each and moves bytes between the two until both are done. A service carries TCP
// streams or UDP datagrams.
//
// It promises that a client's bytes arrive whole and in order or not at all,
// that the end of a stream is passed on as such and a reset as a reset, that
// memory and descriptors stay within bounds whatever clients do, and that no
// change of configuration touches a connection that stands. A change of
// listeners opens the new ones before it closes the old ones. A proxy that stands
// by keeps its listeners open and lets nobody in, so that to serve is quick and can
// not fail; when it stops serving, it resets every connection.
//
// It leaves out what more than one node has to know: settings, marks of failed
// servers and the tables of known clients come from package state, and what the
// proxy learns about them goes back through Options.Propose.
//
// On Linux the bytes are moved by event loops (loop_linux.go), elsewhere, and for
// most of TLS, by goroutines (net_relay.go).
package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/acl"
	"pen/proxy/internal/certs"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/wait"
	"pen/state"
)

// Options are what a Proxy is made from. The zero value of each field works,
// but for Propose, without which nothing is remembered.
type Options struct {
	Log *slog.Logger // nil: nowhere

	// Loops is the number of event loops; 0 means one for each CPU.
	Loops int

	// Files bounds the descriptors that connections and their pipes may use,
	// so that there are always some left for control; 0 means no bound.
	Files int

	// MaxConns is how many connections services may have together whose ConnMax is 0, as
	// far as Files allow; 0: as many as these.
	MaxConns int

	// Virtual are the addresses that move between the nodes of a cluster. A service
	// that listens on a port alone listens on each of them, and on no other.
	// Whether an address is on this machine does not matter.
	Virtual []netip.Addr

	// Standby lets the proxy begin as after a call of that method.
	Standby bool
	// Rehearse has a node that stands by check the servers now and then, see TryServer.
	Rehearse bool

	// Clock is the logical time of the replicated state; nil: the wall clock.
	Clock *state.Clock

	// Propose hands a command to the replicated state and returns when it is
	// applied. The proxy calls it from goroutines of its own, never from a loop.
	Propose func(context.Context, state.Command) (state.Result, error)

	// Shared reports whether another node has clients while this one has, or is about to take
	// them over, and tells of the servers itself; nil: none does. It must not wait.
	Shared func() bool

	// OnServerTransition is told of each server that goes down or comes back while this node
	// has the clients; nil: nobody is. It must not wait: data paths call it.
	OnServerTransition func(ServerTransition)

	// FindChallenge asks the other nodes for the answer to a challenge of ACME, see Proxy.Challenge; nil: there are none.
	FindChallenge func(ctx context.Context, service, token string) []byte

	// Inherited are listening sockets that another process has opened. They are used before new ones are made.
	Inherited Sockets

	// Paused lets the proxy begin as after a call of Pause.
	Paused bool

	silence time.Duration // silenceTimeout, less in tests; 0: the same
}

// Proxy is the data plane of one process. All its methods are safe at once from
// any goroutine; Run is called once.
type Proxy struct {
	opts   Options
	log    *slog.Logger
	engine *engine

	// frontends is what is configured now, by name of service. The map is never
	// changed, only replaced, so that figures need no lock.
	frontends atomic.Pointer[map[string]*frontend]

	mu       sync.Mutex // held by one change of configuration at a time
	prepared map[listenAddr]*listener
	// preparedCerts are those that Prepare has read and Configure may use.
	preparedCerts map[certsKey]*certs.Store
	files         *serviceFiles
	acls          *acl.Lists      // of the newest view
	geoip         *acl.Countries  // of countries
	closed        bool            // no listener is opened any more
	base          context.Context // what the services run under; nil: not yet

	background sync.WaitGroup // services that run
	retrier    *retrier
	health     *healthMonitor

	ticketRing     certs.Tickets
	ticketKeys     atomic.Pointer[[]state.TicketKey] // as the state has them
	ticketCheck    wait.Signal                       // asks for a look at them; room for one
	ticketWarnings logLimiter                        // of warnings that there is no new one
}

// frontend is a service as the data plane sees it: the choice of servers, the
// settings in force, and the listeners that feed it.
type frontend struct {
	*service
	settings  atomic.Pointer[state.Settings]
	tls       atomic.Pointer[certs.Store]  // nil: clients talk plain
	serverTLS atomic.Pointer[certs.Client] // nil: servers do

	router    atomic.Pointer[router]         // nil: it has no routes
	routedTo  atomic.Bool                    // by a service that listens
	errorPage atomic.Pointer[http1.Response] // nil: none
	acmeDir   atomic.Pointer[string]         // nil: none
	fileLog   logLimiter                     // of warnings about these two

	idlers idlers

	handshakes     slowClients
	rejected       [rejections]atomic.Uint64 // clients that did not come as far as a selection
	lastRejected   [rejections]lastRefused
	awaitingHeader atomic.Int64                // clients whose header has not come
	readingHead    slowClients                 // heads of HTTP that clients take their time for
	faults         [http1.Faults]atomic.Uint64 // clients whose requests had them
	lastFaulty     [http1.Faults]lastRefused
	protocolHints  [protocolCount]protocolHints
	finalDotLog    logLimiter

	openListeners  atomic.Pointer[listenerList] // whom to tell of a place that is free; nil: nobody
	lastAccepted   atomic.Pointer[listener]     // where a client was taken in last, if there are several
	conns          atomic.Int64                 // connections, and accepts under way
	draining       atomic.Int32                 // retired listeners at which clients still wait
	accepted       atomic.Uint64                // clients
	noResources    atomic.Uint64                // clients sent away for lack of descriptors or memory
	notTransparent atomic.Uint64                // connects that left from another address than the client's
	resetByStandby atomic.Uint64                // clients reset because this node stands by
	acceptPauses   atomic.Uint64                // times that accepting had to wait for such

	clientCounts atomic.Pointer[clientCounts] // nil: clients have no limits
	limited      [2]atomic.Uint64             // clients that had reached one, by cause
	lastLimited  [2]lastRefused
	limitLogged  atomic.Uint64 // of these, what the log has told
	limitLog     logLimiter

	fullSignal wait.Signal   // gets something when there is no place for a client; room for one
	unplaced   atomic.Int64  // such clients that are in no backlog, since the last look
	saturated  atomic.Uint64 // times that clients had to wait for a place
	fullLog    logLimiter    // of warnings that they do

	evictionAsked    atomic.Bool   // a loop was asked to end a flow for another
	droppedFull      atomic.Uint64 // datagrams dropped because there was no place for a flow
	droppedFlood     atomic.Uint64 // datagrams of new clients dropped in a flood
	evicted          atomic.Uint64 // connections and flows that ended for others
	droppedDatagrams atomic.Uint64 // datagrams that could not be sent on
	overruns         atomic.Uint64 // datagrams that the kernel dropped because a receive buffer was full

	// Guarded by Proxy.mu.
	listeners listenerList       // none: not listening
	stop      context.CancelFunc // nil: not started
	countMark uint8              // of clientCounts, the last one that there was
}

// discardLog is a log that nobody reads.
var discardLog = slog.New(slog.DiscardHandler)

// New returns a Proxy that has no services yet. It starts nothing.
func New(opts Options) *Proxy {
	opts.Virtual = uniqueAddrs(opts.Virtual)
	if opts.Log == nil {
		opts.Log = discardLog
	}
	p := &Proxy{opts: opts, log: opts.Log, files: newServiceFiles(), prepared: map[listenAddr]*listener{}, ticketCheck: wait.NewSignal()}
	p.frontends.Store(&map[string]*frontend{})
	p.geoip = acl.NewCountries(opts.Log)
	p.engine = newEngine(p)
	p.retrier = newRetrier(opts.Clock, p.retriedServices, p.retryServer)
	p.health = newHealthMonitor(p)
	return p
}

// Run serves until ctx ends, then closes listeners and connections and returns
// when nothing of the proxy is left. It returns nil when ctx ended it.
//
// Each event loop keeps a thread, and while it is busy also one of the threads
// that Go lets run at once. So Run raises GOMAXPROCS to two more than there are
// loops, and to four at least: whatever else the process does never waits
// behind traffic.
func (p *Proxy) Run(ctx context.Context) error {
	base, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	p.mu.Lock()
	p.base = base
	for _, f := range *p.frontends.Load() {
		p.startBackground(f)
	}
	p.mu.Unlock()
	p.background.Go(func() { p.runTicketRotation(base) })
	p.background.Go(func() { p.geoip.Watch(base) })
	p.background.Go(func() { p.retrier.run(base) })
	p.background.Go(func() { p.health.monitor.Run(base) })
	err := p.engine.run(ctx)
	p.closeListeners()
	stop() // what the services learned last is told now
	p.background.Wait()
	return err
}

// startBackground lets a service tell the state what it learns. The caller holds mu.
func (p *Proxy) startBackground(f *frontend) {
	if p.base == nil || f.stop != nil {
		return
	}
	ctx, stop := context.WithCancel(p.base)
	f.stop = stop
	p.background.Go(func() { f.run(ctx) })
	p.background.Go(func() { p.keepIdlers(ctx, f) })
	p.background.Go(func() { p.runEviction(ctx, f) })
	p.background.Go(func() { p.closeGone(ctx, f) })
}

// Drain stops accepting clients and returns when no connection is left or ctx
// has ended. Connections that stand are not touched, but that clients of HTTP/2 are told to make new ones.
func (p *Proxy) Drain(ctx context.Context) {
	p.closeListeners()
	p.wakeIdlers()
	p.engine.beginDrain()
	p.engine.waitIdle(ctx)
}

// Flush hands over to the state what this node has decided until now: whom it
// sent where, and which servers failed or came back. When it returns nil, the
// state has it. A change that must come after that, or a report that must show
// it, begins with Flush.
func (p *Proxy) Flush(ctx context.Context) error {
	var errs []error
	for _, f := range *p.frontends.Load() {
		f.reporter.reportAll(ctx)
		errs = append(errs, f.affinity.Flush(ctx))
	}
	return errors.Join(errs...)
}

// Country returns the two letters of the country that an address is in, or nothing
// if that is not known here.
func (p *Proxy) Country(a netip.Addr) string { return p.geoip.Country(a.Unmap()).String() }

// frontend returns the front of a service, or nil. The empty name means the
// default service.
func (p *Proxy) frontend(name string) *frontend {
	if name == "" {
		name = state.DefaultService
	}
	return (*p.frontends.Load())[name]
}
