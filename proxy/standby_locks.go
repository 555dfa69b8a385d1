package proxy

import (
	"context"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/state"
)

// A suspended node that still reaches a database keeps its clients' sessions open there, and their locks.
// The clients may have reconnected through a successor of which the node cannot hear, and wait for these
// locks. Only services with `on_down reset` are treated so, since they never drain late anyway.

const (
	// lockTime is how long a suspended node must have reached a server without a miss. It counts from the
	// first answer, so the end of a pause of the whole network resets nothing.
	lockTime      = 10 * time.Second
	lockTestEvery = 2 * time.Second
)

// runLockRelease frees the locks of each suspension, until ctx ends.
func (p *Proxy) runLockRelease(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.suspensionBegun:
		}
		leaseEnd := p.engine.lease.end.Load() // a later suspension has another
		lasts := func() bool { return p.engine.suspended.Load() && p.engine.lease.end.Load() == leaseEnd }
		var watching sync.WaitGroup
		for _, f := range *p.frontends.Load() {
			for _, v := range p.mayHoldLocks(f) {
				watching.Go(func() {
					if awaitSteady(ctx, lasts, func() error { return p.health.TryServer(ctx, f.backend, v.Index()) }) {
						p.freeLocks(f, v)
					}
				})
			}
		}
		watching.Wait()
	}
}

// mayHoldLocks returns the servers of f that runLockRelease watches. A server on this machine answers also
// while the switch restarts, and no other node reaches it then.
func (p *Proxy) mayHoldLocks(f *frontend) (all []*backend.Server) {
	sv := f.backend.Spec()
	if sv.OnDown != state.OnDownReset || sv.Protocol != state.TCP {
		return nil
	}
	own := prober{p, f}.OwnNetworks()
	for i := range sv.Servers {
		if v := f.backend.Server(i); v != nil && v.Conns() > 0 && !v.IsLocal(own) {
			all = append(all, v)
		}
	}
	return all
}

// awaitSteady reports whether try has succeeded throughout lockTime, before lasts returned false or ctx ended.
func awaitSteady(ctx context.Context, lasts func() bool, try func() error) bool {
	for since := (time.Time{}); lasts(); {
		switch {
		case try() != nil:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) >= lockTime:
			return lasts()
		}
		if !wait.Sleep(ctx, lockTestEvery) {
			break
		}
	}
	return false
}

// freeLocks resets the stalled connections to v. A successor goes on with the promoted ones.
func (p *Proxy) freeLocks(f *frontend, v *backend.Server) {
	stalled := func(c *loopConn) bool { return c.server == v && c.loop.isFenced(c.conn) }
	if ended := p.engine.endServerConns(f, stalled, NodeStandsBy, 0); ended > 0 {
		f.resetByStandby.Add(uint64(ended))
		f.log.Warn("kept connections reset, they may hold locks on their server", "service", f.name, v.Attrs(), "connections", ended)
	}
}
