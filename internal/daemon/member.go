package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"pen/cluster"
	"pen/internal/admin/commands"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/internal/node/notify"
	"pen/internal/node/reach"
	"pen/internal/node/self"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
	"pen/vip"
)

// Why the settings are not known.
var (
	errNoClusterYet = errors.New("the cluster has no settings yet: not enough of its nodes have found each other; see the word cluster")
	errNoLeaderYet  = errors.New("this node has not heard from a leader yet, so it does not know the settings; see the word cluster")
)

// member is a node of a cluster.
type member struct {
	node          *cluster.Node
	self          config.Peer
	local         *atomic.Pointer[config.Local] // the daemon's
	file          *fileSettings
	log           *slog.Logger
	wake          func() // triggers the daemon's reconcile
	updateSystemd func() // triggers a new status for systemd

	upgrader *upgrader
	proxy    *proxy.Proxy
	direct   *direct.Forwarder

	notify         *notify.Program // nil without `notify`
	vip            *vip.VIP        // nil if there is no address to hold; then the fields below are unused
	holder         holder.Holder
	fallback       *holder.Fallback
	reachMonitor   *reach.Monitor
	networkProbe   *vip.NetworkWatch // used by fallback
	neighbourProbe *vip.NetworkWatch // used by reachMonitor

	holds context.Context
	stop  context.CancelFunc // ends holds
	held  chan struct{}      // closed when the last term has been cleaned up

	roles         holder.RoleKeeper
	impairments   *holder.Impairments
	roleChange    wait.Signal           // signalled when the role changes
	eligibilityMu sync.Mutex            // held from evaluation to report, so that the newest result wins
	configureErr  atomic.Pointer[error] // see holder.Readiness.ConfigureErr

	setLocal  func(func(*config.Local))    // changes the settings of this process
	configure func()                       // applies them to the data plane
	fileVIPs  atomic.Pointer[[]config.VIP] // the virtual addresses of this node's file, if it could hold them
	vipsRead  wait.Signal                  // signalled when fileVIPs wait to be applied
	vipChange sync.Mutex                   // held while switching to fileVIPs

	planMu sync.Mutex   // guards plan; held while its digest is set
	plan   *config.Plan // what this node's file and command line ask for

	diskStateTried time.Time // when useDiskState was last tried; owned by the fallback's loop
}

// openMember opens a cluster member, builds the components on its state, and connects it to them.
func (d *daemon) openMember(plan *config.Plan) error {
	m, err := d.newMember(plan)
	if err != nil {
		return err
	}
	d.setNode(m, m, m.node)
	d.authorSuffix = m.authorSuffix()
	d.hooks = hooks{afterDrop: m.afterDrop, catchUp: m.catchUp, dropPorts: m.dropPorts, configured: m.configured, reloaded: m.applyReloadedFile}
	d.logs.SetNode(self.Name())
	o := d.proxyOptions(plan)
	o.OtherNodeServes, o.FindChallenge = m.sharesClients, m.findChallenge
	d.build(o, m.mayForward, m.recordsObservations)
	d.commands.SetMember(m.node, m.selfStatus, m.impairments.Source("doctor"), m.takeAddresses)
	m.connect(d.proxy, d.direct)
	return nil
}

// newMember opens what a cluster member needs: the cluster port, the Raft log and the means to hold
// the addresses.
func (d *daemon) newMember(plan *config.Plan) (m *member, err error) {
	local := d.local.Load()
	m = &member{
		local: &d.local, file: d.file, log: d.log, plan: plan, held: make(chan struct{}), roleChange: wait.NewSignal(),
		wake: d.wakeup.Send, updateSystemd: d.sdUpdate.Send,
	}
	m.setLocal, m.configure, m.vipsRead = d.setLocal, d.configure, wait.NewSignal()
	m.upgrader = &upgrader{daemon: d, member: m, waiting: wait.NewSignal()}
	m.fileVIPs.Store(&local.VIPs)
	m.holds, m.stop = context.WithCancel(context.Background())
	m.roles.OnChange = m.roleChanged
	if m.self, err = self.Of(local); err != nil {
		return nil, err
	}
	key, old, err := cluster.ReadKey(local.ClusterKey)
	if err != nil {
		return nil, fmt.Errorf("cluster_key: %w", err)
	}
	if len(local.VIPs) > 0 && !m.self.Witness {
		if m.vip, err = vip.New(vipConfig(local, d.log)); err != nil {
			return nil, err
		}
	}
	c := cluster.Config{
		Name: local.Cluster, Key: key, OldKey: old, Self: m.self.Addr, Node: self.Name(), Dir: local.DataDir, Peers: peersOf(local.Peers),
		HeartbeatTimeout: local.Timing(), Preempt: local.Preempt, Version: d.version, Digest: digest(plan.View, local.Membership), Log: d.log,
		AnswerQuery:    func(ctx context.Context, what string) ([]byte, error) { return m.answerQuery(ctx, what, d.commands) },
		BeforeTransfer: func(ctx context.Context) { d.commands.Flush(ctx) },
		Network:        d.clusterNetwork,
		Unreplicated:   func() state.Command { return d.proxy.UnreplicatedAffinity() },
	}
	if local.Notify != "" {
		m.notify = notify.New(local.Notify, local.Cluster, c.Node, d.log)
	}
	if m.node, err = cluster.Open(c); err != nil {
		return nil, err
	}
	m.configureErr.Store(&holder.ErrNotOpen)
	m.impairments = holder.NewImpairments(m.node.Self.SetImpaired)
	if m.vip != nil {
		m.openVIP(local)
	}
	return m, nil
}

// answerQuery answers another node, see cluster.Node.Query.
func (m *member) answerQuery(ctx context.Context, what string, h *commands.Handler) ([]byte, error) {
	switch {
	case what == reach.Query && m.reachMonitor != nil:
		return m.reachMonitor.Answer(ctx)
	case strings.HasPrefix(what, challengeQuery):
		return answerChallengeQuery(m.proxy, what), nil
	case what == vipQuery:
		return []byte(vipsText(*m.fileVIPs.Load())), nil
	}
	return h.AnswerNode(ctx, what)
}

// openVIP creates and connects the components that hold the virtual addresses.
func (m *member) openVIP(local *config.Local) {
	gateway := gatewayOf(local)
	m.networkProbe = m.vip.NewNetworkWatch(gateway, m.self.Addr.Addr())
	m.fallback = holder.NewFallback(m.node, m.node.Fallback, m.networkProbe, m.log)
	m.fallback.State, m.fallback.Eligible, m.fallback.Announce = m.vip.State, m.canHold, m.vip.Announce
	m.fallback.UseDiskState, m.fallback.OnEvent = m.useDiskState, m.roles.Handle
	m.fallback.Configured = func() bool { return m.local.Load().Fallback() }
	m.fallback.Drained, m.fallback.Forbidden = m.isDrained, func() bool { return m.local.Load().QuorumLoss == "hold" }
	m.holder = holder.Holder{
		Leases: m.fallback, Address: m.vip, Log: m.log, HeartbeatTimeout: func() time.Duration { return m.local.Load().Timing() },
		Eligible: m.mayHold, NewLeader: m.node.Transfers.HasSuccessor, SuccessorHolds: m.node.Transfers.SuccessorHolds, Continues: m.fallback.Follows, OnEvent: m.roles.Handle,
	}
	gateway.None = false // reachMonitor needs real replies, even with `gateway none`
	m.neighbourProbe = m.vip.NewNetworkWatch(gateway, m.self.Addr.Addr())
}

// connect connects the member to the data plane.
func (m *member) connect(p *proxy.Proxy, f *direct.Forwarder) {
	m.proxy, m.direct, m.holder.Traffic = p, f, p
	m.holder.BeforeServe = func() { p.AdoptAffinity(m.node.ConsumeUnreplicated()) }
	if m.vip == nil {
		return
	}
	now := func() state.Time { return m.file.clock.At(time.Now()) }
	m.reachMonitor = &reach.Monitor{
		Probe: reach.NewProbe(m.node.View, now, p), Neighbours: m.neighbourProbe, Log: m.log,
		OnSeparateLink: func() bool { return m.vip.OnSeparateLink(m.self.Addr.Addr()) },
		FailedServices: p.FailedServices, AnyFailedSince: p.AnyFailedSince, AnyConnectStalled: p.AnyConnectStalled,
		Members: func() []cluster.MemberStatus { return m.node.Status().Members },
		QueryPeer: func(ctx context.Context, node cluster.ID) ([]byte, error) {
			return m.node.Query(ctx, node.String(), reach.Query)
		},
		MoveCooldownEnd: m.node.Transfers.MoveCooldownEnd, Transfer: m.node.Transfers.ToBetterHolder, SetImpaired: m.impairments.Source("reach"),
	}
}

// useDiskState takes the log on this node's disk as the cluster's settings. It is for a node of a
// two-node cluster that has started alone, so that no leader can say what was committed.
func (m *member) useDiskState() {
	if m.ready() == nil || time.Since(m.diskStateTried) < diskStateRetry {
		return
	}
	m.diskStateTried = time.Now()
	if err := m.node.Fallback.LoadUncommitted(); err != nil {
		m.log.Warn("alone, and the settings of the cluster are not known", "err", err)
		return
	}
	m.log.Warn("other node unreachable since the start: using the settings on this disk", "changes", m.node.View().Index)
	m.adoptSettings()
}

// diskStateRetry is the interval between attempts of useDiskState.
const diskStateRetry = 10 * time.Second

// gatewayOf returns the gateway that fallback probes.
func gatewayOf(l *config.Local) vip.Gateway {
	g := vip.Gateway{None: l.Gateway == "none"}
	for word := range strings.FieldsSeq(l.Gateway) {
		if addr, err := netip.ParseAddr(word); err == nil { // not auto or none
			g.Addrs = append(g.Addrs, addr)
		}
	}
	return g
}

func vipConfig(l *config.Local, log *slog.Logger) vip.Config {
	c := vip.Config{Name: l.Cluster, FenceTimeout: fenceTimeout(&l.Membership), Log: log}
	for _, a := range l.VIPs {
		c.Addresses = append(c.Addresses, vip.Address(a))
	}
	return c
}

// virtualAddrs returns the virtual addresses, on which a service with a bare port listens.
func virtualAddrs(l *config.Local) []netip.Addr {
	var all []netip.Addr
	for _, a := range l.VIPs {
		all = append(all, a.Prefix.Addr())
	}
	return all
}

// run takes part in the cluster until ctx ends. Then it removes the addresses, announces their
// release, and leaves the cluster last.
func (m *member) run(ctx context.Context) error {
	always := context.WithoutCancel(ctx)
	group, parts := errgroup.WithContext(always)
	clusterCtx, leave := context.WithCancel(parts)
	defer leave()
	group.Go(func() error { return m.node.Run(clusterCtx) })
	group.Go(func() error { m.seedNewCluster(clusterCtx); return nil })
	group.Go(func() error { m.report(clusterCtx); return nil })
	group.Go(func() error { m.followVIPs(clusterCtx); return nil })
	group.Go(func() error { m.upgrader.run(m.holds); return nil })
	notifyCtx, stopNotify := context.WithCancel(always)
	defer stopNotify()
	if m.notify != nil {
		group.Go(func() error { return m.notify.Run(notifyCtx) })
	}
	vipCtx, stopVIP := context.WithCancel(always)
	defer stopVIP()
	var gone sync.WaitGroup
	go m.holdVIPs()
	if m.vip != nil {
		ended := make(chan error, 1)
		gone.Go(func() { ended <- m.vip.Run(vipCtx) })
		group.Go(func() error { return <-ended })
		gone.Go(func() { m.networkProbe.Run(vipCtx) })
		gone.Go(func() { m.neighbourProbe.Run(vipCtx) })
		gone.Go(func() { m.fallback.Run(vipCtx) })
		gone.Go(func() { m.reachMonitor.Run(vipCtx, func() bool { return m.roles.Role().Holds() }) })
	}
	select {
	case <-ctx.Done():
	case <-parts.Done(): // a component failed
	}
	m.stop()
	<-m.held
	stopVIP()
	gone.Wait()
	leave()
	stopNotify()
	return group.Wait()
}

// holdVIPs runs the holder, which holds the addresses whenever this node is entitled to, until
// m.stop is called.
func (m *member) holdVIPs() {
	defer close(m.held)
	if m.vip != nil {
		m.holder.Run(m.holds)
	}
}

// ready returns an error while this node does not know the cluster's settings.
func (m *member) ready() error {
	if m.roles.Role().KnowsSettings() {
		return nil
	}
	select {
	case <-m.node.Joined():
		return errNoLeaderYet
	default:
		return errNoClusterYet
	}
}

func (m *member) dropPorts(all []vip.Port) {
	if m.vip != nil {
		m.vip.DropPorts(all)
	}
}

func (m *member) mayForward() (packets, answers bool) {
	if m.vip == nil {
		return false, false
	}
	return m.vip.Allowed()
}

// start does not seed the state: the cluster may have settings already, see seedNewCluster.
func (m *member) start(context.Context, state.Command) error { return nil }

func (m *member) authorSuffix() string { return " at " + m.self.Addr.Addr().String() }

// recordsObservations reports whether this node records observations for all nodes: the leader
// does, or the holder in fallback.
func (m *member) recordsObservations() bool {
	l := m.node.Lease()
	return (l.Valid && l.CaughtUp || m.roles.Role().Fallback) && m.ready() == nil
}
