package holder

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"pen/internal/node/reach"
	"pen/vip"
)

// arp is the Announcer that ARP returns.
type arp struct {
	*vip.VIP
	node netip.Addr
	// Fallback and reach.Monitor each have their own watch, since each sets its own tasks.
	forFallback, forReach *vip.NetworkWatch
}

var (
	_ Fence   = arp{}
	_ guard   = arp{}
	_ Watcher = arp{}
)

// ARP returns the Announcer that puts the addresses on an interface, and claims them by ARP and
// neighbour discovery. node is this node's cluster address. Errors are those of vip.New.
func ARP(cfg vip.Config, gateway vip.Gateway, node netip.Addr) (Announcer, error) {
	v, err := vip.New(cfg)
	if err != nil {
		return nil, err
	}
	a := arp{VIP: v, node: node, forFallback: v.NewNetworkWatch(gateway, node)}
	gateway.None = false // reach.Monitor needs real replies, even with `gateway none`
	a.forReach = v.NewNetworkWatch(gateway, node)
	return a, nil
}

func (a arp) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var watches sync.WaitGroup
	defer watches.Wait()
	defer stop()
	watches.Go(func() { a.forFallback.Run(ctx) })
	watches.Go(func() { a.forReach.Run(ctx) })
	return a.VIP.Run(ctx)
}

func (a arp) State() AnnouncerState { return announcerState(a.VIP.State()) }

func announcerState(s vip.State) AnnouncerState {
	return AnnouncerState{Held: s.Held, Since: s.Since, Answering: s.Answering, Clear: s.Clear, Connected: s.Connected, Problems: s.Problems}
}

func (arp) Delays() Delays { return Delays{Transfer: time.Second, Announce: 50 * time.Millisecond} }

func (a arp) KernelState() vip.State {
	s := a.VIP.State()
	s.GatewayErr = a.forFallback.GatewayProblem()
	return s
}

func (a arp) FallbackProbe() reach.Neighbours { return a.forFallback }
func (a arp) Neighbours() reach.Neighbours    { return a.forReach }
func (a arp) SeparateLink() bool              { return a.OnSeparateLink(a.node) }
