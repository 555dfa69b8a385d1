package holder

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// Losing the lease is not a move: after a pause of the network the same node usually holds again. So
// the addresses go at once, but the connections stay until they are known to be useless. Resetting
// them sooner would gain nothing, since without the addresses no reset reaches a client.

// lastLease records when the lease of this node was last renewed, and the state at that time.
type lastLease struct {
	mu   sync.Mutex // guards the rest
	at   time.Time
	view *state.View
}

// LastLease returns when this node's lease was last renewed, and the state that it had applied by then.
// A suspended node may have missed later changes of the state.
func (o *Owner) LastLease() (time.Time, *state.View) {
	o.lastLease.mu.Lock()
	defer o.lastLease.mu.Unlock()
	return o.lastLease.at, o.lastLease.view
}

func (o *Owner) noteLease() {
	view := o.node.View()
	o.lastLease.mu.Lock()
	defer o.lastLease.mu.Unlock()
	o.lastLease.at = time.Now()
	o.lastLease.view = view
}

// suspensions is a Holder's record of the times between a lost lease and the next holder.
type suspensions struct {
	current          atomic.Pointer[cluster.Suspension] // nil: none
	resumed, expired atomic.Uint64
	waived           atomic.Bool // the node does not ask for the addresses back: it has had maxComebacks, or is superseded

	refusing   bool                    // the data plane has been put into the mode proxy.Suspended
	superseded time.Time               // when this node learned of another holder; zero: it knows of none
	comebacks  [maxComebacks]time.Time // the last times at which a suspension ended with a later term, newest first
}

// A node that is deposed again and again, as by a bad cable or an overloaded machine, stops asking for
// the addresses back. Each round is an outage that another holder might not have.
const (
	maxComebacks   = 5
	comebackWindow = time.Minute
)

// reclaim returns the current suspension if this node asks for the addresses back. It is safe for
// concurrent use.
func (h *Holder) reclaim() cluster.Suspension {
	if s := h.Suspension(); !h.suspensions.waived.Load() {
		return s
	}
	return cluster.Suspension{}
}

// Suspension returns the current suspension, or the zero value. It is safe for concurrent use.
func (h *Holder) Suspension() cluster.Suspension {
	if s := h.suspensions.current.Load(); s != nil {
		return *s
	}
	return cluster.Suspension{}
}

// leaseLost handles an unplanned loss of the lease. The term lasts for another heartbeat timeout, so
// that a brief stall changes neither the mode of the data plane nor what `notify` was told.
func (h *Holder) leaseLost(ctx context.Context, term uint64) {
	h.removeAddrs(term)
	h.suspend(term)
	h.Log.Warn("lease lost", "term", term)
	h.waitFor(ctx, h.HeartbeatTimeout(), func() bool { return h.hasLease() || h.NewLeader(term) })
}

// suspend keeps the connections of a term that is ending.
func (h *Holder) suspend(term uint64) {
	unsteady := time.Since(h.suspensions.comebacks[maxComebacks-1]) < comebackWindow
	h.suspensions.waived.Store(unsteady)
	if unsteady {
		h.Log.Warn("this node keeps losing the addresses, and does not ask for them back", "times", maxComebacks, "within", comebackWindow)
	}
	h.suspensions.current.Store(&cluster.Suspension{Term: term, Since: time.Now()})
	h.suspensions.refusing, h.suspensions.superseded = false, time.Time{}
	h.OnChange()
}

// followSuspension decides whether the connections of a suspension are kept, drained or reset, while the
// lease l does not let this node begin a term. It reports whether they have begun to drain.
func (h *Holder) followSuspension(ctx context.Context, s cluster.Suspension, l cluster.Lease) (drains bool) {
	if h.suspensions.superseded.IsZero() && h.Superseded(s) {
		h.suspensions.superseded = time.Now()
		h.suspensions.waived.Store(true)
		h.OnChange()
	}
	superseded := !h.suspensions.superseded.IsZero()
	var mayRejoin, ready bool
	// The other nodes warn operators of a silent node's connections for a limited time, so those
	// connections must not return later.
	if superseded && h.Drain != nil && time.Since(h.suspensions.superseded) < rejoinTime && time.Since(h.heldUntil) < cluster.MaxSuspension {
		mayRejoin, ready = h.Drain.CanRejoin()
	}
	switch {
	case ready:
		return h.rejoin(ctx, s.Term)
	case superseded && !mayRejoin:
		h.abandon(whySuperseded)
	case time.Since(s.Since) >= cluster.MaxSuspension:
		h.suspensions.expired.Add(1)
		h.abandon("no node is known to hold the addresses")
	case h.Unfenced && h.barred():
		h.abandon("a tracked check fails")
	case l.Valid && !l.CaughtUp: // the next term is about to begin
	case !h.suspensions.refusing:
		h.suspensions.refusing = true
		h.Traffic.SetMode(proxy.Suspended)
		h.Log.Info("connections are kept until another node holds the addresses", "at_most", cluster.MaxSuspension)
	}
	return false
}

// rejoinTime is how long a node that has learned of another holder keeps its connections, while it
// waits for its links and its log to be ready for a drain.
const rejoinTime = 10 * time.Second

const whySuperseded = "another node has taken the addresses"

// rejoin turns the suspension into a drain, and reports whether it did.
func (h *Holder) rejoin(ctx context.Context, term uint64) bool {
	h.Address.SetDesired(vip.Desired{Hold: true, Until: time.Now(), Term: term}) // as in a drain without a grant
	if h.beginDrain(ctx, h.Drain.Rejoin, h.hasLease) {
		h.suspensions.current.Store(nil)
		h.OnChange()
		return true
	}
	h.removeAddrs(term)
	if !h.hasLease() {
		h.abandon(whySuperseded)
	}
	return false
}

// resume ends the suspension, if there is one, because a term has begun.
func (h *Holder) resume(term uint64) {
	if s := h.suspensions.current.Swap(nil); s != nil {
		h.suspensions.resumed.Add(1)
		if times := h.suspensions.comebacks[:]; term != s.Term {
			copy(times[1:], times)
			times[0] = time.Now()
		}
		h.Log.Info("the kept connections continue", "after", time.Since(s.Since).Round(time.Millisecond))
	}
}

// abandon ends the suspension, if there is one, and resets the connections.
func (h *Holder) abandon(why string) {
	if s := h.suspensions.current.Swap(nil); s != nil {
		h.Traffic.SetMode(proxy.Standby)
		h.Log.Info("the kept connections are reset", "why", why, "after", time.Since(s.Since).Round(time.Millisecond))
		h.OnChange()
	}
}
