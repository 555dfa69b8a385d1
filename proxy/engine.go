package proxy

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/localports"
)

// The type engine moves the bytes. Each system has one: event loops on Linux (loop_*.go), and
// netEngine elsewhere (engine_other.go). Server selection, admission, health, statistics and
// settings are shared code outside the engines.

// engineShare is the state that the event loops and the goroutine engine share.
type engineShare struct {
	log  *slog.Logger
	opts *Options
	fileBudget
	localPorts  localports.Ports
	sharedPorts localports.Shared // of the virtual addresses
	sources     sources
	hooks       atomic.Pointer[Hooks] // never nil
	dump        atomic.Uint32         // a Dump
	survival    survivalTable
	challenges  challenges
	netMeter    requestMeter // of the goroutine engine

	draining   context.Context // canceled when Drain begins
	beginDrain context.CancelFunc
	movedAway  atomic.Bool // the mode is Draining

	mu           sync.Mutex // guards the rest
	loggedSource netip.Addr // the source address that last could not be bound
}

func newEngineShare(opts *Options) *engineShare {
	share := &engineShare{log: opts.Log, opts: opts, fileBudget: fileBudget{maxFiles: int64(opts.Files)}}
	share.netMeter.share = share
	share.challenges.askOthers = opts.FindChallenge
	share.draining, share.beginDrain = context.WithCancel(context.Background())
	share.survival.init(opts.Survival, &share.sharedPorts)
	share.hooks.Store(&Hooks{})
	share.sources.current.Store(&sourceTable{virtual: opts.Virtual})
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
