package drain

import (
	"context"
	"errors"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
)

var (
	errNotForwarded = errors.New("the holder does not forward this node's packets")
	errNoGrant      = errors.New("no holder answers")
)

// grants obtains a draining node's right to send. A grant counts from the moment at which it was
// asked for, so a reply that is late or was stuck in a frozen process gives nothing.
type grants struct {
	*Config
	holder  cluster.ID // gave the last one
	until   time.Time  // when that ends
	applied uint64     // what the holder had applied by then
}

// first asks until there is a grant or ctx ends. A busy successor may lose its new lease for a moment.
func (g *grants) first(ctx context.Context) error {
	for {
		err := g.renew(ctx)
		if err == nil || errors.Is(err, errNotForwarded) || !g.pause(ctx) {
			return err
		}
	}
}

// pause waits until the next request is due, and reports whether ctx has lasted.
func (g *grants) pause(ctx context.Context) bool { return wait.Sleep(ctx, g.grantTime()/4) }

// run renews the grant until ctx ends, and passes each to allow. It calls lost when the drain can
// not go on, as when the last grant is older than maxWait. A grant without forwarding lets no bytes
// reach the servers: the clients have been reset.
func (g *grants) run(ctx context.Context, allow func(until time.Time), maxWait func() time.Duration, lost func(why error)) {
	allow(g.until)
	g.Traffic.RelayUntil(g.until)
	answered := time.Now()
	for {
		switch err := g.renew(ctx); {
		case ctx.Err() != nil:
			return
		case err == nil:
			if time.Since(answered) > g.grantTime() {
				g.catchUp(ctx)
			}
			answered = time.Now()
			allow(g.until)
			g.Traffic.RelayUntil(g.until)
		case errors.Is(err, errNotForwarded):
			allow(g.until)
			lost(err)
		case time.Since(answered) > maxWait():
			lost(errNoGrant)
		}
		if !g.pause(ctx) {
			return
		}
	}
}

// catchUp applies the bans from a time without a grant, before the connections continue. The wait is
// short, because a node with a stalled disk never catches up.
func (g *grants) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, g.silenceLimit()/4)
	defer cancel()
	_ = wait.Until(ctx, g.grantTime()/20, func() bool { return g.Applied() >= g.applied })
	g.CloseBanned()
}

// renew asks for a grant. During a further move the new leader does not hold the addresses yet, and
// the last holder still does.
func (g *grants) renew(ctx context.Context) error {
	if leader := g.Leader(); !leader.IsZero() && leader != g.Self && leader != g.holder {
		if err := g.askFor(ctx, leader); err == nil || errors.Is(err, errNotForwarded) {
			return err
		}
	}
	return g.askFor(ctx, g.holder)
}

func (g *grants) askFor(ctx context.Context, holder cluster.ID) error {
	ctx, cancel := context.WithTimeout(ctx, g.HeartbeatTimeout())
	defer cancel()
	asked := time.Now()
	r, err := g.ask(ctx, holder, request{})
	if err != nil {
		return err
	}
	g.holder, g.until, g.applied = holder, asked.Add(g.grantTime()), r.Applied
	if !r.Forwards {
		return errNotForwarded
	}
	return nil
}
