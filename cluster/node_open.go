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

	"github.com/hashicorp/go-hclog"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/wait"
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
	n := &Node{
		recoveries: make(chan recovery), restartRaft: wait.NewSignal(), cfg: cfg, log: cfg.Log, startedAt: time.Now(), machine: newMachine(), ineligibleReason: "not ready yet",
		joined: make(chan struct{}), caughtUp: make(chan struct{}), newTerm: wait.NewSignal(), leaseRenewed: wait.NewSignal(),
		peers: map[ident.ID]peer{},
	}
	n.running, n.stop = context.WithCancelCause(context.Background())
	i := slices.IndexFunc(cfg.Peers, func(p Peer) bool { return p.Addr == cfg.Self })
	switch {
	case i < 0:
		return nil, fmt.Errorf("%s is not among the peers", cfg.Self)
	case checkHeartbeat(cfg.HeartbeatTimeout) != nil:
		return nil, checkHeartbeat(cfg.HeartbeatTimeout)
	case cfg.Dir == "":
		return nil, errors.New("a cluster needs a directory for its log")
	}
	n.peerList.Store(&peerList{peers: cfg.Peers, self: cfg.Peers[i], preempt: cfg.Preempt})
	n.digest.Store(cfg.Digest)
	n.fsm = newFSM(n.machine)
	n.unreplicated.own, n.unreplicated.log = cfg.Unreplicated, cfg.Log
	n.logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: election.NewLogWriter(cfg.Log), DisableTime: true})
	// Parent directories are world-readable: the process may switch to another user later.
	if err = os.MkdirAll(filepath.Dir(filepath.Clean(cfg.Dir)), 0o755); err != nil {
		return nil, err
	}
	if n.store, err = storage.Open(filepath.Join(cfg.Dir, "cluster"), cfg.Log, n.logger); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			n.store.Close()
		}
	}()
	if n.forced, err = openForced(n.store.Dir, cfg.Log); err != nil {
		return nil, err
	}
	p := n.store.Meta.Load()
	if err := checkLevel(p.Level); err != nil {
		return nil, err
	}
	if n.store.Existed {
		// The previous process's last acknowledgements were given under its timeout.
		n.startupSilence = max(cfg.HeartbeatTimeout, p.Heartbeat)
	}
	n.timeout.Store(int64(cfg.HeartbeatTimeout))
	n.longestTimeout = cfg.HeartbeatTimeout
	if p.Heartbeat < cfg.HeartbeatTimeout { // for a shorter one see forgetTimeout
		if err := n.rememberTimeout(cfg.HeartbeatTimeout); err != nil {
			return nil, err
		}
	}
	if p.Formation.IsZero() || p.ImportPending {
		if n.standaloneState, err = loadStandaloneState(cfg.Dir, cfg.Log); err != nil {
			return nil, err
		}
	}
	if err := n.openMux(p); err != nil {
		return nil, err
	}
	return n, nil
}

func (n *Node) openMux(p storage.NodeMeta) (err error) {
	cfg, self := n.cfg, n.peerList.Load().self
	var addrs []netip.Addr
	var listed []netip.AddrPort
	for _, peer := range cfg.Peers {
		addrs = append(addrs, peer.Addr.Addr())
		listed = append(listed, peer.Addr)
	}
	n.mux, err = transport.NewMux(transport.MuxConfig{
		Key: cfg.Key, OldKey: cfg.OldKey, Listen: cfg.Self, Peers: addrs, Log: cfg.Log, Network: cfg.network,
		Hello: transport.Hello{
			Cluster: cfg.Name, Node: p.Node, Boot: ident.New(), Name: cfg.Node, Heartbeat: cfg.HeartbeatTimeout,
			Formation: p.Formation, Generation: p.Generation, Priority: int32(self.Priority), Witness: self.Witness, StateVersion: uint32(state.NewestLevel), Level: p.Level,
		},
	})
	if err != nil {
		return err
	}
	n.streams = n.mux
	n.newerGeneration.Store(p.NewerGeneration)
	n.mux.OnNewerGeneration = n.onNewerGeneration
	n.gossip = transport.NewGossip(n.mux, listed, cfg.Log)
	n.bootstrap = newBootstrap(cfg.Self, listed, n.streams, n.store.Meta, max(cfg.HeartbeatTimeout/2, 100*time.Millisecond), cfg.Log)
	n.bootstrap.standaloneState = n.standaloneState
	n.bootstrap.isListed = func(a netip.AddrPort) bool {
		return slices.ContainsFunc(n.peerList.Load().peers, func(p Peer) bool { return p.Addr == a })
	}
	return nil
}
