package holder

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pen/internal/base/wait"
)

// orderTimeout is how long an ordered takeover may take, in addition to the peer's silence that it
// requires. A node that has just started first reads the settings from its disk.
const orderTimeout = 5 * time.Second

// ErrStillTaking is TakeOver's result if the term has begun, but the addresses have not arrived. The order
// stands, since the provider may be slow, or may still send the clients here.
var ErrStillTaking = errors.New("this node keeps trying to take the address, and serves the clients that reach it")

// TakeOver takes the addresses because an operator has declared that the other node of a pair is off.
// It returns when this node holds the addresses, which it then keeps without evidence. After an error
// other than ErrStillTaking, the order is withdrawn.
//
// It calls undrain if this node is drained, and could otherwise hold the addresses.
func (o *Owner) TakeOver(ctx context.Context, undrain func(context.Context) error) error {
	if !o.HasAddresses() {
		return ErrNoAddresses
	}
	o.fallback.Order(true)
	if r := o.Role(); r.Fallback && r.State != Acquiring {
		return nil
	}
	err := o.awaitAddresses(ctx, undrain)
	if err != nil && o.Role().State == Acquiring && o.announcer.State().Answering {
		return fmt.Errorf("%w: %w", ErrStillTaking, err)
	}
	if err != nil {
		o.fallback.Order(false)
	}
	return err
}

func (o *Owner) awaitAddresses(ctx context.Context, undrain func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout+3*o.holder.HeartbeatTimeout())
	defer cancel()
	late := wait.Until(ctx, 10*time.Millisecond, func() bool {
		if o.isDrained() && o.canHold() {
			err = undrain(ctx)
		}
		// A term that has lost its lease keeps its role for a moment.
		return err != nil || (o.Role().State == Holding && o.announcer.State().Answering)
	})
	if late == nil {
		return err
	}
	// Name a running peer first, since removing any other obstacle would not help.
	if seen := o.fallback.pair.PeerEvidence(); seen.IsHeard(o.fallback.pair.Timeout(false)) {
		return errors.New("the other node is heard by " + seen.Path)
	}
	if why := o.readiness().Fitness().Text; why != "" {
		return errors.New(why)
	}
	d, _ := o.fallback.Status()
	return errors.New(d.Why)
}
