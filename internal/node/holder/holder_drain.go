package holder

import (
	"context"
	"errors"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/vip"
)

// A Drain serves a former holder's connections, whose packets the new holder forwards. See
// drain.Drainer.
type Drain interface {
	// Begin is called when the successor holds the addresses, and reports whether a drain has begun.
	// If so, Serve and Finish follow.
	Begin(ctx context.Context) bool
	// CanRejoin reports whether the connections of a suspension could ever drain behind another holder,
	// and whether both nodes are ready for that now. If they are, Rejoin is called instead of Begin.
	CanRejoin() (ever, now bool)
	Rejoin(ctx context.Context) bool
	// Serve returns when the drain is over or ctx ends. Meanwhile it calls allow with each time until
	// which this node may send.
	Serve(ctx context.Context, allow func(until time.Time))
	// Finish is called last. resumed says that this node holds the addresses again, and so keeps the
	// connections.
	Finish(resumed bool)
	// CallOff is called when a term ends without a drain. It undoes any preparation for one.
	CallOff()
	// Wait returns when no drain is in progress, or ctx ends.
	Wait(ctx context.Context)
}

// beginDrain calls begin, and reports whether a drain has begun. begin waits for the successor, which may
// have failed just after it took the addresses. So begin is cancelled once regained reports that this
// node has the lease again.
func (h *Holder) beginDrain(ctx context.Context, begin func(context.Context) bool, regained func() bool) bool {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	watching.Go(func() {
		defer giveUp()
		_ = wait.Until(ctx, h.pollInterval(), regained) // it fails only when ctx has ended
	})
	return begin(ctx)
}

// drain lets packets pass, without answering for the addresses, until the drain that followed the
// term is over. If this node may take the addresses again before that, drain returns the new term,
// and the connections stay.
func (h *Holder) drain(ctx context.Context, term uint64) (next uint64, resumed bool) {
	ctx, end := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() {
		defer end()
		h.Drain.Serve(ctx, func(until time.Time) {
			h.Address.SetDesired(vip.Desired{Hold: true, Until: until, Term: term})
		})
	})
	next, resumed = h.awaitTerm(ctx, func(s AnnouncerState) bool { return !s.Answering })
	end()
	serving.Wait()
	if !resumed {
		h.withdraw(term)
	}
	h.Drain.Finish(resumed)
	return next, resumed
}

// Unfit returns why this node's connections are better reset than kept when the addresses move:
// they would hang on a node that is cut off from their clients or servers.
func (o *Owner) Unfit() error {
	if problems := o.announcer.State().Problems; len(problems) > 0 {
		return errors.New(problems[0].Why)
	}
	if why := o.impairments.reason(sourceReach).Text; why != "" {
		return errors.New(why)
	}
	if why := o.yielding.Load(); why != nil {
		return errors.New(*why)
	}
	return nil
}

// yield transfers the addresses to a node that reaches servers or clients that this node does not
// reach, see reach.Monitor. Unless drain is set, Unfit returns why during the transfer, so that the
// connections are reset.
func (o *Owner) yield(ctx context.Context, to cluster.ID, why string, drain bool) error {
	if !drain {
		o.yielding.Store(&why)
		defer o.yielding.Store(nil)
	}
	return o.transfers.ToBetterHolder(ctx, to, why)
}

// resetAfterMove resets the connections of these services once their clients would reach the successor.
func (o *Owner) resetAfterMove(ctx context.Context, services []string) {
	o.AwaitHandover(ctx)
	if o.node.Lease().Valid {
		return
	}
	for _, name := range services {
		o.cfg.Traffic.ResetService(name)
	}
}
