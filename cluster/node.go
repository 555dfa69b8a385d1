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
	"pen/state"
)

// Peer is a listed node.
type Peer struct {
	Addr     netip.AddrPort
	Witness  bool // votes, and never holds the address
	Priority int
}

// Config is what a Node is made of. Name, Key, Peers and Heartbeat are the same
// on all nodes.
type Config struct {
	Name      string // of the cluster
	Key       transport.Key
	OldKey    transport.Key // that some nodes may still have alone; zero: none
	Peers     []Peer
	Self      netip.AddrPort // which of the peers this node is
	Node      string         // its name, for people
	Dir       string
	Heartbeat time.Duration // after so much silence a leader is taken for dead
	// Preempt is how long a node of a better priority must have been ready until
	// the address moves to it; zero: the address stays where it is.
	Preempt time.Duration
	Version string // of the program, for status
	Digest  uint64 // of the configuration file, for status; zero: none
	// AnswerQuery answers what other nodes ask with Query. It is called by several
	// goroutines; nil: nothing is answered.
	AnswerQuery func(ctx context.Context, what string) ([]byte, error)
	// BeforeTransfer is called before this node transfers the leadership: what it proposes
	// is known to the successor. It must not take long; nil: there is nothing to propose.
	BeforeTransfer func(context.Context)
	// Unsaved returns visits of clients that this node has not proposed, or of which it does
	// not know yet that they are committed. Another node gets them with the word that the
	// address is free, see ConsumeUnsaved; nil: there are none.
	Unsaved func() state.Command
	Log     *slog.Logger

	network transport.Network // nil: the kernel's
}

// The bounds of Config.Heartbeat.
const (
	MinHeartbeat = election.MinTimeout
	MaxHeartbeat = 10 * time.Second
)

// transferPoll is how often the end of a transfer is looked for, at the end.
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
	standaloneState *standaloneState // the state of a single node, to begin with
	core            atomic.Pointer[raftCore]
	joined          chan struct{}
	caughtUp        chan struct{}              // see CaughtUp
	digest          atomic.Uint64              // see SetDigest
	uncommitted     atomic.Pointer[state.View] // see LoadUncommitted; nil: nothing was
	unsaved         unsavedClients
	newTerm         chan struct{}           // this node leads a new term
	stopped         chan struct{}           // closed when Run ends
	transferring    atomic.Bool             // one is under way
	newerGeneration atomic.Uint64           // generation that has overtaken this node; zero: none
	exiting         atomic.Bool             // see TransferBeforeExit
	transferPolicy  election.TransferPolicy // what this node has tried in order to transfer the address
	levelDelay      levelDelayClock         // before the state's level rises
	restartPermit   restartPermit

	recoveries  chan recovery
	restartRaft chan struct{} // see triggerRaftRestart

	timeout        atomic.Int64  // see SetHeartbeat
	timeoutMu      sync.Mutex    // held while it changes; guards what follows
	longestTimeout time.Duration // of this process

	mu               sync.Mutex // guards what follows
	bootstrapped     bool
	capacity         election.Capacity
	ineligibleReason string // it is not every address
	impaired         string // see SetImpaired
	capacityMoves    election.CapacityMoves
	lastTransfer     election.Release // of the term that is being transferred, or was last
	peers            map[ident.ID]peer
	changed          chan struct{}
	leaseRenewed     chan struct{} // room for one
	leaders          leaders
	holder           HolderStatus
	removedBy        string         // who has removed this node; empty: nobody
	removedAt        time.Time      // when it heard of that
	startedAt        time.Time      // set once
	fallback         FallbackStatus // what it says of itself while it holds without a quorum
	fallbackEnabled  bool           // see SetFallbackEnabled
	thirdVoterWarned bool           // see thirdVoterBlocked
	joinWaitReason   string         // for whom, before it takes part
	closed           bool
}

func (n *Node) signalChange() {
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.changed)
	n.changed = make(chan struct{})
}

// announce tells everybody, here and on the other nodes, that this one says something new
// of itself.
func (n *Node) announce() {
	if c := n.core.Load(); c != nil {
		c.peers.pushReport()
	}
	n.signalChange()
}

// Changed returns a channel that is closed when a role, a term, the lease or
// the members change. Who takes the channel first and then looks misses nothing.
func (n *Node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// Joined returns a channel that is closed when this node is part of a cluster.
func (n *Node) Joined() <-chan struct{} { return n.joined }

// Fresh reports whether this node has bootstrapped the cluster just now and brought no
// state along: somebody has to say what the settings are. See Joined.
func (n *Node) Fresh() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bootstrapped && n.standaloneState == nil
}

// View returns the state as this node knows it, with what was forced on it.
func (n *Node) View() *state.View { return n.forced.applyTo(n.view()) }

// Snapshot returns the state as this node knows it. The caller releases it.
func (n *Node) Snapshot() *state.Snapshot {
	n.fsm.machineMu.Lock()
	defer n.fsm.machineMu.Unlock()
	return n.machine.Snapshot()
}

// Watch returns a channel that is closed when the view changes, see
// state.Machine. For what is forced there is WatchForced.
func (n *Node) Watch() <-chan struct{} { return n.machine.Watch() }

// Chown gives the directory and the files to another user, whom this process is
// about to become.
func (n *Node) Chown(uid, gid int) error {
	if err := errors.Join(os.Chown(n.cfg.Dir, uid, gid), n.store.Chown(uid, gid)); err != nil {
		return fmt.Errorf("give the log to user %d: %w", uid, err)
	}
	return nil
}

// SetDigest says what Config.Digest is from now on: the file was read again.
func (n *Node) SetDigest(digest uint64) { n.digest.Store(digest) }

// ID is this node's id, as the state knows it.
func (n *Node) ID() string { return n.bootstrap.nodeMeta().Node.String() }

// Leader is who leads as far as this node knows, and the newest term that it
// knows of. During an election that is nobody.
func (n *Node) Leader() (id string, term uint64) {
	c := n.core.Load()
	if c == nil {
		return "", 0
	}
	_, leader := c.raft.LeaderWithID()
	return string(leader), c.raft.CurrentTerm()
}
