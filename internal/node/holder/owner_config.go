package holder

import (
	"context"
	"log/slog"
	"time"

	"pen/cluster"
	"pen/internal/node/reach"
	"pen/state"
	"pen/vip"
)

// Config has the dependencies of an Owner. Only Announcer, Addresses, Anycast, Conditions, Mandatory,
// Drain, ServiceErr, BeforeServe and Hesitates may be left out.
type Config struct {
	Cluster Cluster
	Traffic Traffic
	// Announcer is nil on a node that has no addresses to hold. Addresses are the addresses with which
	// the Announcer was created.
	Announcer Announcer
	Addresses []vip.Address
	// Anycast holds addresses that all nodes have at once. It is nil if there are none, and
	// whenever there is an Announcer.
	Anycast Announcer
	// Conditions must all be met for this node to hold any address. The first unmet one gives
	// the reason. A change is noticed within half a second, or at once after Owner.Recheck.
	Conditions []Condition
	// Mandatory is a condition that is checked before Conditions. A holder that does not meet it gives
	// the addresses up at once, even if no other node can take them.
	Mandatory Condition
	// ServiceErr returns why a service outside Traffic does not work, or nil. Such an error impairs this
	// node, but does not keep it from holding the addresses. ServiceErr must not block.
	ServiceErr func() error
	// Drain keeps this node's connections after a transfer. If it is nil, they are reset.
	Drain Drain
	// BeforeServe is called when a term begins. No client is served until it returns.
	BeforeServe func(term uint64)
	// Hesitates is called whenever this node could begin a term, before its eligibility is checked. It
	// may impair the node, and reports whether to wait a moment for a better holder to turn up.
	Hesitates func() bool

	// Settings returns the settings that a reload can change.
	Settings func() Settings
	// Now returns the time by the clock of the replicated state.
	Now func() state.Time
	// UseDiskState is called on a node of a pair that could take the addresses without a quorum if it
	// were eligible. If the node does not know the cluster's settings yet, it should load them from disk.
	UseDiskState func()
	// OnRole is called for each change of the role, in order. It must not block or call the Owner.
	OnRole func(before, now Role)
	// OnMembers is called with the members' status at least twice a second, while this node has a
	// lease or a grant. The state Holding may last a little longer than that. OnMembers must not block.
	OnMembers func([]cluster.MemberStatus)
	Log       *slog.Logger
}

// A Condition returns why this node can hold no address now, or nil. It must not block, and may
// call no method of the Owner but Fence and HasAddresses.
type Condition func() error

// Settings are the parts of the configuration that an Owner follows while it runs.
type Settings struct {
	HeartbeatTimeout time.Duration
	// Fallback is set if the configuration asks for fallback, NoFallback if it says `quorum_loss
	// hold`. With more than two peers, both may be false.
	Fallback, NoFallback bool
}

// Traffic is what an Owner needs of the data plane, see proxy.Proxy.
type Traffic interface {
	traffic
	reach.Servers
	ServiceFaults() (expired []string, anyWorks bool)
	ResetService(name string)
	FailedServices() []string
	AnyFailedSince(time.Time) bool
	AnyConnectStalled() bool
	AdoptAffinity(state.Command)
	ReplicationBacklog(service string) (clients int, age time.Duration)
}

// Cluster is what an Owner needs of the cluster. ClusterOf makes one.
type Cluster struct {
	node      clusterNode
	self      clusterSelf
	transfers transfers
	pair      pair
}

// ClusterOf returns the parts of n that an Owner uses.
func ClusterOf(n *cluster.Node) Cluster { return Cluster{n, n.Self, n.Transfers, n.Fallback} }

// clusterNode is what an Owner needs of cluster.Node.
type clusterNode interface {
	termLeases
	ID() string
	View() *state.View
	Status() cluster.NodeStatus
	ApplyLag() uint64
	Query(ctx context.Context, node, what string) ([]byte, error)
	ConsumeUnreplicated() state.Command
	ReleaseMessage(term uint64) []byte
	ReleaseConns() []cluster.ReleaseConn
	TransferBeforeExit(ctx context.Context) error
}

// clusterSelf is what an Owner needs of cluster.Self.
type clusterSelf interface {
	SetFitness(cluster.Fitness)
	SetHolderStatus(cluster.HolderStatus)
	SetAddresses(cluster.Addresses)
	SetImpairment(cluster.Impairment)
	Impairment() cluster.Impairment
	DiskFault() error
}

// transfers is what an Owner needs of cluster.Transfers.
type transfers interface {
	HasSuccessor(term uint64) bool
	SuccessorTakes(term uint64) bool
	SuccessorHolds(term uint64) bool
	Superseded(cluster.Suspension) bool
	Claim() cluster.Claim
	MoveCooldownEnd() time.Time
	ToBetterHolder(ctx context.Context, to cluster.ID, why string) error
}
