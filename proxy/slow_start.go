package proxy

import (
	"sync/atomic"

	"pen/proxy/internal/balance"
	"pen/state"
)

// A server is back when new clients get it again: it has no mark any more and passes its checks,
// an operator has given it back, or there is another machine at its address. With
// slow_start it gets its share of them in steps from then on, see balance.Held.
//
// Nothing of that is replicated beyond what each node learns anyway: marks, verdicts and
// states of servers. A node that stands by notes when they end, and goes on with the steps when it
// gets the clients. One that was started meanwhile does not know, and gives all servers their share.

// presence is whether new clients pass a server by, and since when they do not.
type presence struct {
	absentAt atomic.Int64 // state.Time at which they were last found to; 0: they do not
	backAt   atomic.Int64 // state.Time at which that was over; 0: it never was so

	reached atomic.Bool // with direct server return: it has been found since this node has the clients
	lost    atomic.Bool // and is not any more
}

// absentRefresh is how old absentAt may become while clients pass a server by, in milliseconds.
const absentRefresh = 1000

// isAbsent reports whether new clients pass v by. A verdict counts also while the checks do not, and
// another node's mark not before it is confirmed: that node may have lost its way to the servers.
func (s *service) isAbsent(cfg *serviceConfig, v *server, now state.Time) bool {
	return v.isTakenOut(now) || v.lost.Load() || cfg.isSilent(v) || cfg.check != nil && v.down.Load() != nil ||
		cfg.isMarked(v, now) && (!v.isUnconfirmed() || !s.transitionHook.serves())
}

// notePresence looks whether v is away or back. What ends by its time is noticed when somebody looks.
func (s *service) notePresence(cfg *serviceConfig, v *server, now state.Time) {
	before := v.absentAt.Load()
	if s.isAbsent(cfg, v, now) {
		if before == 0 || int64(now)-before > absentRefresh || int64(now) < before {
			v.absentAt.Store(int64(now))
		}
		return
	}
	if before == 0 || !v.absentAt.CompareAndSwap(before, 0) {
		return
	}
	over := v.outUntil.Load()
	if failedAt := v.failedAt.Load(); failedAt != 0 {
		over = max(over, failedAt+int64(cfg.Blacklist)*1000)
	}
	if over < before || over > int64(now) {
		over = int64(now)
	}
	s.noteReturn(v, state.Time(over))
}

// noteReachable notes whether frames reach v.
func (v *server) noteReachable(now bool) {
	v.lost.Store(!now && v.reached.Load())
	if now && !v.reached.Load() {
		v.reached.Store(true)
	}
}

func (s *service) noteReturn(v *server, at state.Time) {
	v.backAt.Store(int64(at))
	s.lastReturn.Store(max(s.lastReturn.Load(), int64(at)))
}

// notePresences takes over what a new view says. A server that is new in a service is back, too, but
// not if the service itself is new here.
func (s *service) notePresences(cfg, old *serviceConfig, now state.Time) {
	for i := range cfg.slots {
		v := cfg.slots[i].server
		if old != nil && (i >= len(old.slots) || old.slots[i].server != v) {
			v.absentAt.Store(0)
			s.noteReturn(v, now)
		}
		s.notePresence(cfg, v, now)
	}
}

// resetPresence is for a node that gets the clients now: whether a marked server is away is yet to
// be found out.
func (s *service) resetPresence(v *server, now state.Time) {
	v.reached.Store(false)
	v.lost.Store(false)
	if s.config.Load().isMarked(v, now) && !v.isTakenOut(now) && v.down.Load() == nil {
		v.absentAt.Store(0)
	}
}

// slowStart is how long a server takes until it has its whole share.
func (cfg *serviceConfig) slowStart() state.Time { return state.Time(cfg.SlowStart) * 1000 }

// isStarting reports whether a server may not have its whole share.
func (s *service) isStarting(cfg *serviceConfig, now state.Time) bool {
	return cfg.SlowStart > 0 && now-state.Time(s.lastReturn.Load()) < cfg.slowStart()
}

// heldSteps are those of its share that v does not get yet.
func (cfg *serviceConfig) heldSteps(v *server, now state.Time) int {
	return balance.Held(state.Time(v.backAt.Load()), now, cfg.slowStart())
}

// sharePercent is how much of its share v gets. Where all are starting they share alike nevertheless.
func (cfg *serviceConfig) sharePercent(v *server, now state.Time) int {
	return 100 * (balance.Steps - cfg.heldSteps(v, now)) / balance.Steps
}
