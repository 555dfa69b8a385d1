// Package cluster lets nodes agree on one state by raft, and says which of them has the
// lease of the address.
//
// A command for which Propose has succeeded is part of the state, on this node at least, and stays so:
// it survives a restart and a power cut.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/base/durable"
	"pen/internal/base/wait"
	"pen/state"
)

// Peer is a listed node.
type Peer struct {
	Addr     netip.AddrPort
	Witness  bool // the node votes, but never holds the virtual addresses
	Priority int
}

// Config configures a Node. Name must be the same on all nodes. So should Key, Peers and
// HeartbeatTimeout, except while a change is rolled out.
type Config struct {
	Name             string // the cluster's name
	Key              transport.Key
	OldKey           transport.Key // the previous cluster key during a key rotation; zero: none
	Peers            []Peer
	Self             netip.AddrPort // which of the peers this node is
	Node             string         // this node's name, for messages
	Dir              string
	HeartbeatTimeout time.Duration // a leader that is silent for this long is presumed dead
	// Preempt is how long a node with a better priority must have been ready before the address moves
	// to it; zero: priority alone never moves the address.
	Preempt time.Duration
	Version string // the program's version, for the status
	Digest  uint64 // the configuration file's digest, for the status; zero: none
	// CannotFound, if not nil, is the reason why no new cluster may begin with this node. It matters
	// only to a node that belongs to no cluster and has no standalone state to import. Such a node
	// joins a running cluster, but takes no part in founding one. If a majority of Peers answers and
	// none of them has a cluster, Run returns this error after a few seconds.
	CannotFound error
	// AnswerQuery answers what other nodes ask with Query. It is called by several
	// goroutines; nil: nothing is answered.
	AnswerQuery func(ctx context.Context, what string) ([]byte, error)
	// BeforeTransfer is called before this node transfers the leadership. Unless this node's disk is
	// stuck, the successor will have whatever this function commits. It must return quickly, and may be
	// nil. An error means that this attempt would reset connections that a later attempt might keep,
	// see Node.TransferIfPrepared.
	BeforeTransfer func(ctx context.Context, successor ID) error
	// AfterTransfer is called after each BeforeTransfer, when the transfer has succeeded, failed or
	// been called off. It is also called for a transfer that is refused just before BeforeTransfer. It
	// must not block, and may be nil.
	AfterTransfer func()
	// Unreplicated returns the client visits that this node has not proposed yet, or does not know
	// to be committed. They are sent with the release message, see ConsumeUnreplicated. It may be
	// nil.
	Unreplicated func() state.Command
	// Salvage is called when the state v has rejected a forced change. It returns operations that
	// preserve the parts of that change which must not be lost. It may be called again for the same
	// change, and may be nil.
	Salvage func(v *state.View, rejected state.Command) ([]state.Op, error)
	// OpText returns an operation as the log may show it; nil: whole.
	OpText func(state.Op) string
	Log    *slog.Logger
	// Network carries the traffic between the nodes; nil: the operating system's sockets.
	Network Network
	// Device is the disk under Dir; nil: the real one.
	Device durable.Device
}

// The bounds of Config.HeartbeatTimeout.
const (
	MinHeartbeat = election.MinTimeout
	MaxHeartbeat = 10 * time.Second
)

// transferPoll is the polling interval of short waits, such as for a transfer at shutdown.
const transferPoll = 2 * time.Millisecond

// Node is this process's part in a cluster. It runs its components, and makes the requests that need
// the leader or another node. Its exported methods, and those of its components, may be called by any
// goroutine.
type Node struct {
	// The components that make the decisions, see buildParts.
	Self      *Self
	Transfers *Transfers
	Fallback  *Fallback
	leaders   *leaderWatch
	members   *memberChanger
	level     *levelRaiser
	reports   *reporter
	moveLog   *moveLog

	cfg       Config
	log       *slog.Logger
	startedAt time.Time // when the cluster port was opened

	// The disk and the port.
	store   *storage.Store
	replica *replica
	mux     *transport.Mux
	streams transport.Streams // dials and accepts streams: the node's Mux, unless a test has replaced it
	gossip  *transport.Gossip

	// What can be changed while the node runs.
	peerList atomic.Pointer[peerList]
	timeout  *heartbeatTimeout
	digest   atomic.Uint64

	// What this node knows of the cluster.
	bootstrap     *bootstrap
	generation    *generation
	removal       pendingRemoval
	peers         *peerTable
	unreplicated  unreplicatedClients
	saved         atomic.Pointer[restartNote] // the previous process's restart note, see ConsumeSaved; nil: none
	restartPermit guarded[restartPermit]

	// Raft, and the requests for which joinAndRun restarts it.
	core        raftHandle // the running raft instance; empty until the channel joined is closed
	joined      chan struct{}
	recoveries  chan recovery
	restartRaft wait.Signal

	leaseRenewed wait.Signal
	running      context.Context // cancelled when Run begins to shut down
	stop         context.CancelCauseFunc
	closeStore   sync.Once
}

// Changed returns a channel that is closed on changes in the cluster: for example, when this node's
// role or the leader changes, when the lease starts or ends, or when this node as leader changes the
// members. To miss no such change, get the channel before reading the state.
func (n *Node) Changed() <-chan struct{} { return n.core.changed.Next() }

// Joined returns a channel that is closed when this node has found its cluster and started raft. The
// leader may not have added it as a member yet.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// Chown gives the directory and the files to another user, whom this process is
// about to become.
func (n *Node) Chown(uid, gid int) error {
	if err := errors.Join(os.Chown(n.cfg.Dir, uid, gid), n.store.Chown(uid, gid)); err != nil {
		return fmt.Errorf("give the log to user %d: %w", uid, err)
	}
	return nil
}

// SetDigest updates Config.Digest after a reload.
func (n *Node) SetDigest(digest uint64) { n.digest.Store(digest) }

// ID returns this node's id, in the form that the replicated state uses.
func (n *Node) ID() string { return n.store.Meta.Load().Node.String() }

// Leader returns the leader's id, empty if this node knows of no leader, and the newest term that this
// node knows.
func (n *Node) Leader() (id string, term uint64) { return n.core.leader() }
