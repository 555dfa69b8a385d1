package proxy

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/localports"
	"pen/state"
)

// engineOf is the interface of the engine that moves the bytes: event loops on Linux (loop_*.go),
// goroutines elsewhere (net_*.go). L is its listener type. Server selection, admission, health,
// statistics and settings are shared code outside the engines.
type engineOf[L any] interface {
	connIterator // iterates over the engine's connections

	// run serves until ctx ends, and returns when no connection is left.
	run(ctx context.Context) error
	// waitIdle returns when there is no connection, or ctx has ended.
	waitIdle(ctx context.Context)

	// open opens a listener that does not accept yet. others are the existing listeners.
	open(at listenAddr, settings *state.Settings, others map[listenAddr]L) (L, error)
	// attachListener directs the listener's clients to f.
	attachListener(l L, f *frontend)
	// retire closes the listener once its backlog has been accepted. It does not wait for that.
	retire(l L)

	// activate starts accepting. enterStandby stops accepting and resets every connection.
	activate()
	enterStandby()
	isStandby() bool

	// resetTimers is called when settings have changed on which timers depend.
	resetTimers(f *frontend)
	// buffersInUse returns how many pipes and buffers are in use.
	buffersInUse() (pipes, buffers int)

	// These three make room for clients that wait for a connection slot, see runEviction.
	waitingClients(f *frontend) int
	evictConns(f *frontend, n int)
	stopEviction()

	// goroutineEngine returns the goroutine-based part of the engine; outside Linux, the whole.
	goroutineEngine() *netEngine
}

var _ engineOf[*listener] = (*engine)(nil)

// engineShare is the state that the event loops and the goroutine engine share.
type engineShare struct {
	log  *slog.Logger
	opts *Options
	fileBudget
	localPorts localports.Ports
	hooks      atomic.Pointer[Hooks] // never nil
	dump       atomic.Uint32         // a Dump
	challenges challenges

	draining   context.Context // canceled when Drain begins
	beginDrain context.CancelFunc

	mu           sync.Mutex // guards the rest
	loggedSource netip.Addr // the source address that last could not be bound
}

func newEngineShare(opts *Options) *engineShare {
	share := &engineShare{log: opts.Log, opts: opts, fileBudget: fileBudget{maxFiles: int64(opts.Files)}}
	share.challenges.askOthers = opts.FindChallenge
	share.draining, share.beginDrain = context.WithCancel(context.Background())
	share.hooks.Store(&Hooks{})
	share.localPorts.Current(time.Now()) // reads the port range now, before any chroot
	return share
}

// logSourceUnavailable warns, once per address, that the source address cannot be bound.
func (share *engineShare) logSourceUnavailable(source netip.Addr, err error) {
	share.mu.Lock()
	known := share.loggedSource == source
	share.loggedSource = source
	share.mu.Unlock()
	if !known {
		share.log.Warn("cannot use the source address, connecting without it", "source", source, "err", err)
	}
}

// debugConn logs an event of a connection at debug level.
func (share *engineShare) debugConn(what string, f *frontend, number int, client netip.Addr, more slog.Attr) {
	if share.log.Enabled(context.Background(), slog.LevelDebug) {
		share.log.LogAttrs(context.Background(), slog.LevelDebug, what,
			slog.String("service", f.name), slog.Int("slot", number), slog.Any("client", client), more)
	}
}
