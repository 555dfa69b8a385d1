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
	"pen/internal/node/drain"
	"pen/internal/node/holder"
	"pen/internal/node/notify"
	"pen/internal/node/reach"
	"pen/internal/node/records"
	"pen/internal/node/revision"
	"pen/internal/node/runas"
	"pen/internal/node/self"
	"pen/internal/node/survive"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
	"pen/vip"
)

// Why the settings are not known.
var (
	errNoClusterYet = errors.New("the cluster has no settings yet: not enough of its nodes have found each other; see penctl cluster")
	errNoLeaderYet  = errors.New("this node has not heard from a leader yet, so it does not know the settings; see penctl cluster")
)

// member is a node of a cluster.
type member struct {
	host          *Host
	node          *cluster.Node
	self          config.Peer
	keys          []cluster.Key                 // the cluster key, and the old one or a zero
	local         *atomic.Pointer[config.Local] // the daemon's
	file          *fileSettings
	log           *slog.Logger
	wake          func() // triggers the daemon's reconcile
	updateSystemd func() // triggers a new status for systemd

	partnerHasForced func(context.Context) bool // see commands.Handler.PartnerHasForced

	revisions *revision.Keeper
	upgrader  *upgrader
	proxy     *proxy.Proxy
	direct    *direct.Forwarder

	records  *records.Exchange
	owner    *holder.Owner
	drains   *drain.Drainer
	anycast  holder.Announcer // nil without `anycast`
	tracking tracking
	runAs    *runas.Client
	notify   *notify.Program // nil without `notify`
	exec     *holder.Exec    // nil without `announce exec`

	survival   *survive.Keeper
	survey     *survive.Survey
	kernelPath *survive.KernelPath

	holds context.Context    // for work that must not outlast this node's service
	stop  context.CancelFunc // ends holds

	isConfigured atomic.Bool // the data plane has been given the settings, even if it has not taken all

	setLocal  func(func(*config.Local))    // changes the settings of this process
	configure func()                       // applies them to the data plane
	fileVIPs  atomic.Pointer[[]config.VIP] // the virtual addresses of this node's file, if it could hold them
	vipsRead  wait.Signal                  // signalled when fileVIPs wait to be applied
	vipChange sync.Mutex                   // held while switching to fileVIPs

	planMu sync.Mutex   // guards plan; held while its digest is set
	plan   *config.Plan // what this node's file and command line ask for

	savedAdopted   sync.Once   // see adoptSavedClients
	backlogAwaited atomic.Bool // see awaitBacklog

	diskStateMu    sync.Mutex // held by useDiskState
	diskStateTried time.Time  // when that was last tried
}

// openMember opens a cluster member, builds the components on its state, and connects it to them.
func (d *daemon) openMember(plan *config.Plan) error {
	m, announcer, err := d.newMember(plan)
	if err != nil {
		return err
	}
	d.setNode(m, m, m.node)
	d.authorSuffix = m.authorSuffix()
	d.hooks = hooks{
		beforeDrop: m.loadKernelPath, afterDrop: m.afterDrop, catchUp: m.catchUp, dropPorts: m.dropPorts, tryOnNodes: m.tryOnNodes,
		configured: m.configured, reloading: m.prepareTracking, undoes: m.undoesPeerFile, reloaded: m.applyReloadedFile,
		lacksQuorum: m.lacksQuorum, maySkipShared: m.maySkipShared, tryOnHolder: m.tryOnHolder,
	}
	d.logs.SetNode(d.host.name())
	o := d.proxyOptions(plan)
	o.OtherNodeServes, o.FindChallenge, o.Survival = m.sharesClients, m.findChallenge, m.survivalOptions(announcer)
	o.GatewaySince, o.NoHolder = gatewaySince(announcer), !d.local.Load().HasHolder()
	if o.Network == nil {
		o.Gate = vip.NewGate(d.local.Load().Cluster)
	}
	d.certificates = d.newCertificateManager(m.ordersCertificates, m.keys...)
	d.build(o, m.mayForward, m.followsDNS)
	m.proxy = d.proxy
	m.direct = d.direct
	m.drains = m.newDrainer(announcer, d.managementPorts, d.commands.RepeatCloses)
	m.owner = m.newOwner(announcer)
	m.openSurvival()
	d.commands.SetMember(m.node, m.selfStatus, m.owner.Impairment(holder.SourceDoctor), m.takeAddresses)
	d.commands.SetUndrain(m.undrain)
	d.commands.SetAbortDrain(m.drains.End)
	if m.exec != nil {
		d.commands.SetAnnounceErrors(func() []error { return m.exec.Status().Errors })
	}
	return nil
}

// newMember opens what a cluster member needs: the cluster port, the Raft log and the means to hold
// the addresses. The announcer is nil if there are none to hold.
func (d *daemon) newMember(plan *config.Plan) (m *member, announcer holder.Announcer, err error) {
	local := d.local.Load()
	m = &member{
		host: &d.host, local: &d.local, file: d.file, log: d.log, plan: plan, revisions: &d.revisions,
		wake: d.wakeup.Send, updateSystemd: d.sdUpdate.Send,
	}
	m.setLocal, m.configure, m.vipsRead = d.setLocal, d.configure, wait.NewSignal()
	m.upgrader = &upgrader{daemon: d, member: m, waiting: wait.NewSignal()}
	m.fileVIPs.Store(&local.VIPs)
	m.holds, m.stop = context.WithCancel(context.Background())
	m.self, err = self.Of(local)
	if err != nil {
		return nil, nil, err
	}
	m.openRunAs(local)
	if err := m.openTracking(local); err != nil {
		return nil, nil, err
	}
	key, old, err := cluster.ReadKey(local.ClusterKey)
	if err != nil {
		return nil, nil, fmt.Errorf("cluster_key: %w", err)
	}
	m.keys = []cluster.Key{key, old}
	if announcer, err = m.newAnnouncer(local); err != nil {
		return nil, nil, err
	}
	m.anycast, err = m.newAnycast(local)
	if err != nil {
		return nil, nil, err
	}
	m.partnerHasForced = func(ctx context.Context) bool { return d.commands.PartnerHasForced(ctx) }
	c := cluster.Config{
		Name:             local.Cluster,
		Key:              key,
		OldKey:           old,
		Self:             m.self.Addr,
		Node:             d.host.name(),
		Dir:              local.DataDir,
		Peers:            peersOf(local.Peers),
		HeartbeatTimeout: local.Timing(),
		Preempt:          local.Preempt,
		Version:          d.version,
		Digest:           digest(plan.View, local),
		Log:              d.log,
		AnswerQuery:      func(ctx context.Context, what string) ([]byte, error) { return m.answerQuery(ctx, what, d) },
		BeforeTransfer: func(ctx context.Context, successor cluster.ID) error {
			return m.beforeTransfer(ctx, successor, d.commands)
		},
		AfterTransfer: m.afterTransfer,
		CannotFound:   d.file.newStateRefusal(),
		Salvage:       d.revisions.Salvage,
		OpText:        config.PublicOp,
		Network:       d.host.Cluster,
		Device:        d.host.Disk,
		Unreplicated:  func() state.Command { return d.proxy.UnreplicatedAffinity() },
	}
	if local.Notify != "" {
		m.notify = notify.New(local.Notify, local.Cluster, c.Node, d.log)
		m.notify.Delegate = m.runAs.Notify(local)
	}
	m.node, err = cluster.Open(c)
	if err != nil {
		return nil, nil, err
	}
	m.records = records.New(m.node)
	return m, announcer, nil
}

// beforeTransfer gives the successor what it needs to take the addresses over.
func (m *member) beforeTransfer(ctx context.Context, successor cluster.ID, h *commands.Handler) error {
	if m.node.Self.DiskFault() == nil { // otherwise the clients travel with the release message
		h.Flush(ctx)
	}
	m.survival.BeforeTransfer(ctx, successor) // first, so that no connection is promoted off the drain's list
	return m.drains.Prepare(ctx, successor)
}

// afterTransfer undoes beforeTransfer if this node still leads, or has lost its term meanwhile.
func (m *member) afterTransfer() {
	if leader, _ := m.node.Leader(); leader == m.node.ID() || !m.owner.Role().InTerm() {
		m.drains.CallOff()
	}
	if m.owner.Role().Holds() && !m.node.Lease().Transferring { // otherwise the next term resumes it
		m.survival.TransferFailed()
	}
}

// answerQuery answers another node, see cluster.Node.Query.
func (m *member) answerQuery(ctx context.Context, what string, d *daemon) ([]byte, error) {
	switch {
	case strings.HasPrefix(what, reach.Query):
		return m.owner.AnswerReach(ctx, what)
	case strings.HasPrefix(what, challengeQuery):
		return answerChallengeQuery(m.proxy, what), nil
	case strings.HasPrefix(what, tryQuery):
		return d.answerTry(ctx, []byte(what[len(tryQuery):]))
	case strings.HasPrefix(what, triesQuery):
		return d.answerTries(ctx, []byte(what[len(triesQuery):]))
	case what == vipQuery:
		return []byte(vipsText(*m.fileVIPs.Load())), nil
	}
	return d.commands.AnswerNode(ctx, what)
}

// gatewaySince returns proxy.Options.GatewaySince, from the probes of fallback. A neighbour that
// stands in for the gateway does not count: it may be a guest of the same host.
func gatewaySince(a holder.Announcer) func() time.Time {
	watcher, ok := a.(holder.Watcher)
	if !ok {
		return nil
	}
	return func() time.Time {
		if r := watcher.FallbackProbe().Result(); r.Gateway && !r.NotRequired && !r.NoRouter {
			return r.SteadySince
		}
		return time.Time{}
	}
}

func vipConfig(l *config.Local, log *slog.Logger) vip.Config {
	c := vip.Config{Name: l.Cluster, FenceTimeout: fenceTimeout(&l.Membership), Log: log}
	c.NoARP, c.Route = !l.Announce.ByARP(), vip.Route{Table: l.Announce.Table, Anycast: len(l.Anycast) > 0}
	for _, a := range l.Anycast {
		c.FenceTimeout = holder.AnycastLease
		c.Addresses = append(c.Addresses, vip.Address{Prefix: netip.PrefixFrom(a, a.BitLen()), Link: vip.Loopback})
	}
	for _, a := range l.VIPs {
		c.Addresses = append(c.Addresses, vip.Address(a))
	}
	return c
}

// virtualAddrs returns the virtual addresses, on which a service with a bare port listens.
func virtualAddrs(l *config.Local) []netip.Addr { return l.Virtual() }

// run takes part in the cluster until ctx ends. Then it removes the addresses, announces their
// release, and leaves the cluster last.
func (m *member) run(ctx context.Context) error {
	defer m.runAs.Close()
	always := context.WithoutCancel(ctx)
	group, parts := errgroup.WithContext(always)
	clusterCtx, leave := context.WithCancel(parts)
	defer leave()
	group.Go(func() error { return m.node.Run(clusterCtx) })
	group.Go(func() error { m.records.Run(clusterCtx); return nil })
	group.Go(func() error { m.drains.Run(clusterCtx); return nil })
	group.Go(func() error { m.runSurvival(clusterCtx); return nil })
	group.Go(func() error { m.seedNewCluster(clusterCtx); return nil })
	group.Go(func() error { m.serveWithoutLeader(clusterCtx); return nil })
	group.Go(func() error { m.replicateSavedClients(clusterCtx); return nil })
	group.Go(func() error { m.awaitBacklog(clusterCtx); return nil })
	group.Go(func() error { m.tracking.Run(clusterCtx); return nil })
	group.Go(func() error { m.runAs.Watch(clusterCtx, m.owner.Impairment(holder.SourceRunAs)); return nil })
	go m.watchCertificates(clusterCtx) // not waited for: reading a file may hang in the kernel
	group.Go(func() error { m.keepRevisionsReadable(clusterCtx); return nil })
	group.Go(func() error { m.followVIPs(clusterCtx); return nil })
	group.Go(func() error { m.upgrader.run(m.holds); return nil })
	notifyCtx, stopNotify := context.WithCancel(always)
	defer stopNotify()
	if m.notify != nil {
		group.Go(func() error { return m.notify.Run(notifyCtx) })
	}
	owning, disown := context.WithCancel(parts) // which ends when a component fails
	defer disown()
	defer context.AfterFunc(ctx, disown)()
	err := m.owner.Run(owning)
	m.stop()
	leave()
	stopNotify()
	return errors.Join(err, group.Wait())
}

// ready returns an error while this node does not know the cluster's settings.
func (m *member) ready() error {
	if m.owner.Role().KnowsSettings() {
		return nil
	}
	return m.whyJoining()
}

// whyJoining returns why this node does not know the settings.
func (m *member) whyJoining() error {
	select {
	case <-m.node.Joined():
		return errNoLeaderYet
	default:
		return errNoClusterYet
	}
}

func (m *member) dropPorts(all []vip.Port) { m.owner.Fence().DropPorts(all) }

func (m *member) mayForward() (packets, answers bool) { return m.owner.Fence().Allowed() }

// start does not seed the state: the cluster may have settings already, see seedNewCluster.
func (m *member) start(context.Context, state.Command) error { return nil }

func (m *member) authorSuffix() string { return " at " + m.self.Addr.Addr().String() }
