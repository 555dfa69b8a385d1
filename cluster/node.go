// Package cluster lets nodes agree on one state by raft, and says which of them has the
// lease of the address.
//
// A command that Propose has returned is part of the state, on this node at least, and
// stays so: it survives a restart and a power cut.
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

	"github.com/hashicorp/go-hclog"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/wait"
	"pen/state"
)

// Peer is a listed node.
type Peer struct {
	Addr     netip.AddrPort
	Witness  bool // votes, and never holds the address
	Priority int
}

// Config is what a Node is made of. Name, Key, Peers and HeartbeatTimeout are the same
// on all nodes.
type Config struct {
	Name             string // of the cluster
	Key              transport.Key
	OldKey           transport.Key // the previous key during a rotation; zero: none
	Peers            []Peer
	Self             netip.AddrPort // which of the peers this node is
	Node             string         // this node's name, for messages
	Dir              string
	HeartbeatTimeout time.Duration // a leader that is silent for this long is presumed dead
	// Preempt is how long a node of a better priority must have been ready until
	// the address moves to it; zero: the address stays where it is.
	Preempt time.Duration
	Version string // of the program, for status
	Digest  uint64 // of the configuration file, for status; zero: none
	// AnswerQuery answers what other nodes ask with Query. It is called by several
	// goroutines; nil: nothing is answered.
	AnswerQuery func(ctx context.Context, what string) ([]byte, error)
	// BeforeTransfer is called before this node transfers the leadership; the successor will have
	// whatever it proposes. It must return quickly, and may be nil.
	BeforeTransfer func(context.Context)
	// Unreplicated returns the client visits that this node has not proposed yet, or does not know to be
	// committed. They are sent with the release message, see ConsumeUnreplicated. It may be nil.
	Unreplicated func() state.Command
	Log          *slog.Logger

	network transport.Network // nil: the kernel's
}

// The bounds of Config.HeartbeatTimeout.
const (
	MinHeartbeat = election.MinTimeout
	MaxHeartbeat = 10 * time.Second
)

// transferPoll is the polling interval of short waits, such as for a transfer at shutdown.
const transferPoll = 2 * time.Millisecond

// Node is this process's part in a cluster. Its methods may be called by any
// goroutine.
type Node struct {
	cfg             Config
	peerList        atomic.Pointer[peerList]
	log             *slog.Logger
	store           *storage.Store
	forced          *forcedChanges
	mux             *transport.Mux
	gossip          *transport.Gossip
	streams         transport.Streams
	machine         *state.Machine
	fsm             *fsm
	bootstrap       *bootstrap
	logger          hclog.Logger
	startupSilence  time.Duration
	standaloneState *standaloneState // to import; nil: none
	core            atomic.Pointer[raftCore]
	joined          chan struct{}
	caughtUp        chan struct{}              // see CaughtUp
	digest          atomic.Uint64              // see SetDigest
	uncommitted     atomic.Pointer[state.View] // see LoadUncommitted; nil: not loaded
	unreplicated    unreplicatedClients
	changed         wait.Broadcast  // see Changed
	newTerm         wait.Signal     // signalled when this node begins to lead a term
	running         context.Context // ends with errStopping when Run does
	stop            context.CancelCauseFunc
	transferring    atomic.Bool             // a transfer is in progress
	newerGeneration atomic.Uint64           // the generation that made this node stale; zero: none
	exiting         atomic.Bool             // see TransferBeforeExit
	transferPolicy  election.TransferPolicy // state of the automatic transfers
	levelDelay      levelDelayClock         // before the state's level rises
	restartPermit   restartPermit

	recoveries  chan recovery
	restartRaft wait.Signal // see triggerRaftRestart

	timeout        atomic.Int64  // see SetHeartbeatTimeout
	timeoutMu      sync.Mutex    // held while it changes; guards what follows
	longestTimeout time.Duration // of this process

	mu               sync.Mutex // guards what follows
	bootstrapped     bool
	capacity         election.Capacity
	ineligibleReason string // why capacity is not all addresses
	impaired         string // see SetImpaired
	capacityMoves    election.CapacityMoves
	lastTransfer     election.Release // the release of the current or last transfer
	peers            map[ident.ID]peer
	leaseRenewed     wait.Signal
	leaders          leaders
	holder           HolderStatus
	removedBy        string         // who has removed this node; empty: nobody
	removedAt        time.Time      // when this node learned of its removal
	startedAt        time.Time      // set once
	fallback         FallbackStatus // see SetFallbackStatus
	fallbackEnabled  bool           // see SetFallbackEnabled
	thirdVoterWarned bool           // see thirdVoterBlocked
	joinWaitReason   string         // see joinWaitLoop
	closed           bool
}

// announce sends this node's report to the other nodes, and wakes the local watchers of Changed.
func (n *Node) announce() {
	if c := n.core.Load(); c != nil {
		c.peers.pushReport()
	}
	n.changed.Send()
}

// Changed returns a channel that is closed when a role, a term, the lease or the members change. To
// miss no change, get the channel before reading the state.
func (n *Node) Changed() <-chan struct{} { return n.changed.Next() }

// Joined returns a channel that is closed when this node is part of a cluster.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// NeedsInitialSettings reports whether this process has bootstrapped the cluster without standalone state, so that
// the caller has to propose the initial settings. It is valid after Joined.
func (n *Node) NeedsInitialSettings() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bootstrapped && n.standaloneState == nil
}

// View returns this node's view of the state, including pending forced changes.
func (n *Node) View() *state.View { return n.forced.applyTo(n.view()) }

// Snapshot returns the state as this node knows it. The caller releases it.
func (n *Node) Snapshot() *state.Snapshot {
	n.fsm.machineMu.Lock()
	defer n.fsm.machineMu.Unlock()
	return n.machine.Snapshot()
}

// Watch returns a channel that is closed when the view changes, see state.Machine. For forced
// changes use WatchForced.
func (n *Node) Watch() <-chan struct{} { return n.machine.Watch() }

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

// ID is this node's id, as the state knows it.
func (n *Node) ID() string { return n.store.Meta.Load().Node.String() }

// Leader returns the leader's id, empty during an election, and the newest term that this node
// knows.
func (n *Node) Leader() (id string, term uint64) {
	c := n.core.Load()
	if c == nil {
		return "", 0
	}
	_, leader := c.raft.LeaderWithID()
	return string(leader), c.raft.CurrentTerm()
}
