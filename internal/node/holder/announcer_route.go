package holder

import (
	"time"

	"pen/vip"
)

// Unannounced holds the addresses in the kernel, with fence and guard, for an Announcer that does
// not use ARP. Its VIP is made with vip.Config.NoARP. It observes no network, so there is no
// fallback with it.
type Unannounced struct{ *vip.VIP }

var (
	_ Fence = Unannounced{}
	_ guard = Unannounced{}
)

// State implements Announcer.
func (u Unannounced) State() AnnouncerState { return announcerState(u.VIP.State()) }

// KernelState implements Fence.
func (u Unannounced) KernelState() vip.State { return u.VIP.State() }

// routed is the Announcer that Routed returns.
type routed struct{ Unannounced }

// Routed returns the Announcer that leaves a host route for a routing daemon to export, as
// cfg.Route says. Without a table it only holds the addresses, for an Exec.
// Errors are those of vip.New.
func Routed(cfg vip.Config) (Announcer, error) {
	v, err := vip.New(cfg)
	if err != nil {
		return nil, err
	}
	return routed{Unannounced{v}}, nil
}

// Delays allows for the routing daemons of the node and the router: FRR collects changes for 50 ms
// at several stages.
func (routed) Delays() Delays { return Delays{Transfer: time.Second, Announce: 250 * time.Millisecond} }
