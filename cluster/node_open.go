package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
	"pen/state"
)

// Open opens the directory and the port of a node. Nothing is started: that is
// for Run. The caller closes the node.
func Open(cfg Config) (*Node, error) {
	n, err := openNode(cfg)
	if err != nil {
		return nil, fmt.Errorf("open cluster %s: %w", cfg.Name, storage.WithRemedy(err))
	}
	return n, nil
}

func openNode(cfg Config) (_ *Node, err error) {
	i := slices.IndexFunc(cfg.Peers, func(p Peer) bool { return p.Addr == cfg.Self })
	switch {
	case i < 0:
		return nil, fmt.Errorf("%s is not among the peers", cfg.Self)
	case checkHeartbeat(cfg.HeartbeatTimeout) != nil:
		return nil, checkHeartbeat(cfg.HeartbeatTimeout)
	case cfg.Dir == "":
		return nil, errors.New("a cluster needs a directory for its log")
	}
	n := newNode(cfg)
	n.peerList.Store(&peerList{peers: cfg.Peers, self: cfg.Peers[i], preempt: cfg.Preempt})
	// Parent directories are world-readable: the process may switch to another user later.
	if err = os.MkdirAll(filepath.Dir(filepath.Clean(cfg.Dir)), 0o755); err != nil {
		return nil, err
	}
	n.store, err = storage.Open(
		filepath.Join(cfg.Dir, "cluster"),
		cfg.Device,
		cfg.Log,
		election.NewLogWriter(cfg.Log).Logger(),
	)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			n.store.Close()
		}
	}()
	forced, err := openForced(n.store.Dir, cfg.Log)
	if err != nil {
		return nil, err
	}
	n.replica = newReplica(forced)
	meta := n.store.Meta.Load()
	if err := checkLevel(meta.Level); err != nil {
		return nil, err
	}
	n.timeout, err = newHeartbeatTimeout(cfg.HeartbeatTimeout, n.store.Dir, n.onTimeoutChange)
	if err != nil {
		return nil, err
	}
	var standalone *standaloneState
	if meta.Formation.IsZero() || meta.ImportPending {
		if standalone, err = loadStandaloneState(cfg.Dir, cfg.Log); err != nil {
			return nil, err
		}
	}
	resumes, err := n.takeRestartNote()
	if err != nil {
		return nil, err
	}
	if err := n.openPort(meta); err != nil {
		return nil, err
	}
	n.bootstrap.standaloneState = standalone
	if standalone == nil {
		n.bootstrap.cannotFound = cfg.CannotFound
	}
	n.buildParts()
	n.Fallback.resumes = resumes
	return n, nil
}

// newNode returns a node with the parts that need neither the disk nor the port.
func newNode(cfg Config) *Node {
	n := &Node{
		cfg: cfg, log: cfg.Log, unreplicated: unreplicatedClients{own: cfg.Unreplicated, log: cfg.Log},
		joined: make(chan struct{}), recoveries: make(chan recovery),
		restartRaft: wait.NewSignal(), leaseRenewed: wait.NewSignal(),
	}
	n.running, n.stop = context.WithCancelCause(context.Background())
	n.digest.Store(cfg.Digest)
	n.peers = newPeerTable(func(id string, t time.Time) bool {
		c := n.core.Load()
		return c != nil && c.elector.DiedSince(id, t)
	})
	return n
}

// openPort opens the cluster's port, and builds the parts that use it.
func (n *Node) openPort(p storage.NodeMeta) (err error) {
	cfg, self := n.cfg, n.peerList.Load().self
	listed, hosts := n.peerList.Load().addrs()
	n.mux, err = transport.NewMux(transport.MuxConfig{
		Key: cfg.Key, OldKey: cfg.OldKey, Listen: cfg.Self, Peers: hosts, Log: cfg.Log, Network: cfg.Network,
		Hello: transport.Hello{
			Cluster:      cfg.Name,
			Node:         p.Node,
			Boot:         ident.New(),
			Name:         cfg.Node,
			Heartbeat:    cfg.HeartbeatTimeout,
			Formation:    p.Formation,
			Generation:   p.Generation,
			Priority:     int32(self.Priority),
			Witness:      self.Witness,
			StateVersion: uint32(state.NewestLevel),
			// With at least BaseLevel, both sides refuse a node that is older than the previous release.
			Level: max(p.Level, uint32(state.BaseLevel)),
		},
	})
	if err != nil {
		return err
	}
	// Count this node's waits, such as for a takeover in fallback, from the opening of the port,
	// however long the disk has delayed that. Until now the other node of a pair has seen a closed port
	// and taken it for an exit, and it goes on relying on that exit for a while.
	n.startedAt = time.Now()
	n.streams = n.mux
	n.generation = &generation{store: n.store, mux: n.mux, log: cfg.Log}
	n.generation.newer.Store(p.NewerGeneration)
	n.removal.meta = n.store.Meta
	n.removal.is.Store(p.RemovalPending)
	n.mux.OnNewerGeneration = n.onNewerGeneration
	n.mux.Refuse = n.refuseClone
	n.gossip = transport.NewGossip(n.mux, listed, cfg.Log)
	n.bootstrap = newBootstrap(
		cfg.Self,
		listed,
		n.streams,
		n.store.Meta,
		max(cfg.HeartbeatTimeout/2, 100*time.Millisecond),
		cfg.Log,
	)
	n.bootstrap.hasLostPartner = n.hasLostPartner
	n.bootstrap.isListed = func(a netip.AddrPort) bool { return n.peerList.Load().has(a) }
	return nil
}

// buildParts builds the components that make the decisions. Each has fields for the earlier components
// that it uses. The components call back into the node only through Propose and label. Neither may be
// called with a component's lock held, since both may read the whole status.
func (n *Node) buildParts() {
	core, list, name := &n.core, &n.peerList, n.cfg.Node
	n.Self = &Self{core: core, store: n.store, generation: n.generation, peerList: list, timeout: n.timeout, log: n.log}
	n.Self.status.store(ownStatus{fitness: Fitness{Text: "not ready yet"}})
	n.leaders = &leaderWatch{
		core: core, self: n.Self, peers: n.peers, replica: n.replica, generation: n.generation,
		timeout: n.timeout, name: name, log: n.log, catchUpDue: wait.NewSignal(),
	}
	n.moveLog = &moveLog{leaders: n.leaders, peers: n.peers, timeout: n.timeout, hello: n.mux.Hello, log: n.log}
	n.Self.moveLog = n.moveLog
	n.members = &memberChanger{
		core: core, self: n.Self, peers: n.peers, peerList: list, timeout: n.timeout, removal: &n.removal,
		name: name, label: n.label, log: n.log,
	}
	n.level = &levelRaiser{
		store: n.store, mux: n.mux, replica: n.replica, leaders: n.leaders, peers: n.peers, peerList: list,
		propose: n.Propose, name: name, log: n.log,
	}
	n.Transfers = &Transfers{
		core: core, self: n.Self, leaders: n.leaders, members: n.members, peers: n.peers, peerList: list,
		replica: n.replica, timeout: n.timeout, running: n.running,
		before: n.cfg.BeforeTransfer, after: n.cfg.AfterTransfer, label: n.label, log: n.log,
	}
	n.Fallback = &Fallback{
		core: core, self: n.Self, leaders: n.leaders, peers: n.peers, peerList: list, generation: n.generation,
		timeout: n.timeout, mux: n.mux, gossip: n.gossip, store: n.store, replica: n.replica,
		removal: &n.removal, propose: n.Propose, salvage: n.cfg.Salvage, opText: n.cfg.OpText, startedAt: n.startedAt, log: n.log,
	}
	n.Transfers.pairEvidence = n.Fallback.PeerEvidence
	n.moveLog.pairEvidence = n.Fallback.PeerEvidence
	n.reports = &reporter{
		core: core, self: n.Self, leaders: n.leaders, peers: n.peers, peerList: list, replica: n.replica,
		moves: &n.Transfers.capacityMoves,
	}
}
