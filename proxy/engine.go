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

// engineOf is what moves the bytes: event loops on Linux (loop_*.go), goroutines elsewhere
// (net_*.go). L is its kind of listener. Which server a client gets, who may come in, marks,
// figures and settings are the same for both, and not theirs.
type engineOf[L any] interface {
	visitor // of the connections that there are

	// run serves until ctx ends, and returns when no connection is left.
	run(ctx context.Context) error
	// waitIdle returns when there is no connection, or ctx has ended.
	waitIdle(ctx context.Context)

	// open opens a listener that accepts nobody yet; the others are those that there are.
	open(at listenAddr, settings *state.Settings, others map[listenAddr]L) (L, error)
	// attachListener lets a service have its clients.
	attachListener(l L, f *frontend)
	// retire closes it, after those who wait at it were taken in. It does not wait for that.
	retire(l L)

	// activate accepts clients. enterStandby accepts nobody and resets every connection.
	activate()
	enterStandby()
	isStandby() bool

	// resetTimers is called when settings have changed on which timers depend.
	resetTimers(f *frontend)
	// buffersInUse tells how many pipes and buffers are in use.
	buffersInUse() (pipes, buffers int)

	// waitingClients and what follows are for clients that find no place, see runEviction.
	waitingClients(f *frontend) int
	evictConns(f *frontend, n int)
	stopEviction()

	// goroutineEngine is the half that serves with goroutines, or all of it.
	goroutineEngine() *netEngine
}

var _ engineOf[*listener] = (*engine)(nil)

// engineShare is what the loops and the goroutines of a process have together.
type engineShare struct {
	log  *slog.Logger
	opts *Options
	fileBudget
	localPorts localports.Ports
	hooks      atomic.Pointer[Hooks] // who is told what passes; never nil
	dump       atomic.Uint32         // a Dump
	challenges challenges

	draining   context.Context // ends when no more clients are wanted
	beginDrain context.CancelFunc

	mu           sync.Mutex // guards the rest
	loggedSource netip.Addr // the source address that last could not be bound
}

func newEngineShare(opts *Options) *engineShare {
	share := &engineShare{log: opts.Log, opts: opts, fileBudget: fileBudget{maxFiles: int64(opts.Files)}}
	share.challenges.askOthers = opts.FindChallenge
	share.draining, share.beginDrain = context.WithCancel(context.Background())
	share.hooks.Store(&Hooks{})
	share.localPorts.Current(time.Now()) // while there is no jail yet
	return share
}

// logSourceUnavailable says, once for each address, that connections go out without it.
func (share *engineShare) logSourceUnavailable(source netip.Addr, err error) {
	share.mu.Lock()
	known := share.loggedSource == source
	share.loggedSource = source
	share.mu.Unlock()
	if !known {
		share.log.Warn("cannot use the source address, connecting without it", "source", source, "err", err)
	}
}

// debugConn tells the log about a connection, where each is logged.
func (share *engineShare) debugConn(what string, f *frontend, number int, client netip.Addr, more slog.Attr) {
	if share.log.Enabled(context.Background(), slog.LevelDebug) {
		share.log.LogAttrs(context.Background(), slog.LevelDebug, what,
			slog.String("service", f.name), slog.Int("slot", number), slog.Any("client", client), more)
	}
}
