package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
)

// The nodes bootstrap a cluster without an operator. A listed node that belongs to no cluster yet
// queries the others. If one of them belongs to a cluster, the node joins it, see bootstrap_join.go.
// Otherwise, once a majority of the list answers, one of them (see nextStep) becomes the proposer
// and collects promises. A node gives one promise at a time, and persists it first. Until it joins a
// cluster, it withdraws the promise only when the proposer aborts, has given up the proposal, or was
// replaced by another node. With the promises of a majority the proposer bootstraps the cluster. Any
// two majorities of one list overlap, so two proposers cannot both succeed.
//
// Before it asks for promises, the proposer waits briefly for the remaining nodes: one of them may have
// standalone state to import, and the cluster should not start without it. If the cluster does
// start without it, that node refuses to join.

// bootstrapRequest is sent by a node that is not a member of a cluster yet. An empty request only
// queries the receiver's status.
type bootstrapRequest struct {
	Promise *storage.Promise `json:"promise,omitempty"`
	Abort   *ident.ID        `json:"abort,omitempty"`
}

// bootstrapReply answers a bootstrapRequest.
type bootstrapReply struct {
	Formation  ident.ID `json:"formation"` // the sender's cluster; zero: it belongs to none yet
	Generation uint64   `json:"generation"`
	State      bool     `json:"state,omitempty"` // the sender has standalone state to import
	Promised   ident.ID `json:"promised"`
	Yes        bool     `json:"yes,omitempty"`
	Unlisted   bool     `json:"unlisted,omitempty"` // the requester is not in the sender's peer list
	// JoinsOnly says that the sender takes no part in founding a cluster, see Config.CannotFound.
	JoinsOnly bool `json:"joins_only,omitempty"`
	// LostPartner says that the sender is one of two voters, and that the other voter was reinstalled.
	LostPartner bool `json:"lost_partner,omitempty"`
}

// bootstrap finds the cluster to join, or creates one.
type bootstrap struct {
	self            netip.AddrPort
	listed          []netip.AddrPort // all listed nodes, in list order
	standaloneState *standaloneState // the state from before clustering, to be imported; nil: none
	cannotFound     error            // why this node may only join a cluster; nil: it may also found one
	meta            *storage.MetaFile
	fullListWait    time.Duration
	streams         transport.Streams
	log             *slog.Logger
	pause           time.Duration
	isListed        func(netip.AddrPort) bool // reports whether an address is in the current peer list; nil: not checked
	hasLostPartner  func() bool               // reports whether the other voter of a pair was reinstalled; may be nil

	founded    atomic.Bool     // this process has bootstrapped the cluster, or resumes an interrupted bootstrap
	waitReason guarded[string] // why this node is no member yet, see joinWaitLoop
}

func newBootstrap(self netip.AddrPort, peers []netip.AddrPort, s transport.Streams, meta *storage.MetaFile, pause time.Duration, log *slog.Logger) *bootstrap {
	return &bootstrap{self: self, listed: peers, fullListWait: fullListWait, streams: s, meta: meta, pause: pause, log: log}
}

// fullListWait is how long a proposer that hears a majority waits for the other listed nodes. It
// helps nodes that are started together, and applies only until the cluster is bootstrapped.
const fullListWait = 3 * time.Second

// serve answers bootstrap requests until ctx ends, also after this node has joined a cluster.
func (f *bootstrap) serve(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case s, ok := <-f.streams.Accept(transport.PurposeBootstrap):
			if !ok {
				return
			}
			all.Go(func() { f.serveConn(ctx, s) })
		case <-ctx.Done():
			return
		}
	}
}

func (f *bootstrap) serveConn(ctx context.Context, s transport.Stream) {
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	s.SetDeadline(time.Now().Add(2 * time.Second))
	m, _, err := receiveMessage(s, 0)
	if err != nil || m.Bootstrap == nil {
		return
	}
	a := f.handle(*m.Bootstrap, s.Hello.Node)
	a.LostPartner = f.hasLostPartner != nil && f.hasLostPartner()
	a.Unlisted = f.isListed != nil && !f.isListed(s.Hello.Addr)
	// Storing a promise on a slow disk may have used up the first deadline.
	s.SetDeadline(time.Now().Add(time.Second))
	_ = sendMessage(s, message{Reply: &reply{Bootstrap: &a}}, nil)
}

// handle answers a request. A promise is persisted before it is given. Only the proposer itself may
// request or abort a promise.
func (f *bootstrap) handle(q bootstrapRequest, from ident.ID) bootstrapReply {
	yes := false
	err := f.meta.Update(func(n *storage.NodeMeta) {
		switch {
		case q.Promise != nil && q.Promise.Proposer != from, q.Abort != nil && n.Promise != nil && n.Promise.Proposer != from:
		case q.Promise != nil && f.cannotFound != nil:
		case q.Abort != nil &&
			n.Formation.IsZero() &&
			!n.BootstrapPending &&
			n.Promise != nil &&
			n.Promise.Formation == *q.Abort &&
			n.Promise.Proposer != n.Node:
			n.Promise = nil
			yes = true
		case q.Promise != nil && n.Formation.IsZero() && n.Promise == nil:
			n.Promise = q.Promise
			yes = true
		case q.Promise != nil && n.Promise != nil && n.Promise.Formation == q.Promise.Formation:
			yes = true
		}
	})
	n := f.meta.Load()
	a := bootstrapReply{
		Formation:  n.Formation,
		Generation: n.Generation,
		State:      f.standaloneState != nil,
		JoinsOnly:  f.cannotFound != nil,
		Yes:        yes && err == nil,
	}
	if n.Promise != nil {
		a.Promised = n.Promise.Formation
	}
	return a
}

// ask sends a request to a node and returns its reply and hello.
func (f *bootstrap) ask(ctx context.Context, to netip.AddrPort, q bootstrapRequest) (bootstrapReply, transport.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	s, err := f.streams.Dial(ctx, to, transport.PurposeBootstrap)
	if err != nil {
		return bootstrapReply{}, transport.Hello{}, err
	}
	defer s.Close()
	patience := time.Second
	// The receiver syncs a file and its directory before it gives a promise.
	if q.Promise != nil {
		patience += 2 * storage.FaultAfter
	}
	s.SetDeadline(time.Now().Add(patience))
	if err := sendMessage(s, message{Bootstrap: &q}, nil); err != nil {
		return bootstrapReply{}, transport.Hello{}, err
	}
	m, _, err := receiveMessage(s, 0)
	if err == nil && (m.Reply == nil || m.Reply.Bootstrap == nil) {
		err = errors.New("not an answer")
	}
	if err != nil {
		return bootstrapReply{}, transport.Hello{}, err
	}
	return *m.Reply.Bootstrap, s.Hello, nil
}

// bootstrapPeer is a listed node with its reply to a bootstrapRequest.
type bootstrapPeer struct {
	storage.Member
	bootstrapReply
	index int    // the node's position in the peer list
	name  string // the node's name, for messages
}

// bootstrapStep is the next action of a node that belongs to no cluster yet.
type bootstrapStep uint8

const (
	stepWait    bootstrapStep = iota
	stepJoin                  // join an existing cluster
	stepPropose               // propose a new cluster to the other nodes
)

// nextStep chooses the step from this node's position in the list, its promise and the replies.
// With stepJoin it also returns the peer whose cluster to join.
func nextStep(self bootstrapPeer, n storage.NodeMeta, others []bootstrapPeer, listed int) (bootstrapStep, *bootstrapPeer) {
	if target := joinTarget(others); target != nil {
		return stepJoin, target
	}
	if n.Promise != nil && n.Promise.Proposer == n.Node {
		return stepPropose, nil // finish the proposal in progress
	}
	founders := slices.DeleteFunc(slices.Clone(others), func(o bootstrapPeer) bool { return o.JoinsOnly })
	if len(founders)+1 < election.Quorum(listed) || n.Promise != nil {
		return stepWait, nil
	}
	// A node with standalone state takes precedence over list order, or that state would be lost.
	first := self
	for _, o := range founders {
		if (o.State && !first.State) || (o.State == first.State && o.index < first.index) {
			first = o
		}
	}
	if first.Node == self.Node {
		return stepPropose, nil
	}
	return stepWait, nil
}

// run returns once this node has joined a cluster or has been chosen to bootstrap one. The result
// is on disk by then.
func (f *bootstrap) run(ctx context.Context) (err error) {
	if f.cannotFound != nil && f.meta.Load().Formation.IsZero() {
		return f.joinOnly(ctx)
	}
	var ready time.Time // since when this node has been ready to propose a cluster; zero: it is not
	for first := true; ; first = false {
		if n := f.meta.Load(); !n.Formation.IsZero() {
			return nil
		}
		if !first {
			if !wait.Sleep(ctx, f.pause) {
				return ctx.Err()
			}
		}
		before := f.meta.Load()
		others := f.askListed(ctx)
		if promiseVoid(before, others) {
			// Drop only the void promise: this node may have given a different one meanwhile.
			err = f.meta.Update(func(n *storage.NodeMeta) {
				if n.Promise != nil && n.Promise.Formation == before.Promise.Formation {
					n.Promise = nil
				}
			})
			if err != nil {
				return err
			}
		}
		n := f.meta.Load()
		self := bootstrapPeer{
			Node: n.Node, Addr: f.self,
			State: f.standaloneState != nil,
			index: slices.Index(f.listed, f.self),
		}
		switch what, target := nextStep(self, n, others, len(f.listed)); what {
		case stepJoin:
			err = f.join(target)
		case stepPropose:
			if ready.IsZero() {
				ready = time.Now()
			}
			if n.Promise == nil && len(others)+1 < len(f.listed) && time.Since(ready) < f.fullListWait {
				continue
			}
			err = f.propose(ctx, others)
		default:
			ready = time.Time{}
		}
		if err != nil {
			return err
		}
	}
}

// promiseVoid reports whether this node's promise is obsolete: the proposer has given up that proposal
// (and never makes the same one again), or a different node now has the proposer's address. The replies
// in others must be newer than the promise.
func promiseVoid(n storage.NodeMeta, others []bootstrapPeer) bool {
	if n.Promise == nil || n.Promise.Proposer == n.Node {
		return false
	}
	for _, o := range others {
		if o.Node == n.Promise.Proposer {
			return o.Formation.IsZero() && o.Promised != n.Promise.Formation
		}
	}
	for _, o := range others {
		for _, m := range n.Promise.Members {
			if m.Node == n.Promise.Proposer && m.Addr == o.Addr {
				return true
			}
		}
	}
	return false
}

// askListed queries all other listed nodes in parallel.
func (f *bootstrap) askListed(ctx context.Context) []bootstrapPeer {
	var mu sync.Mutex
	var all []bootstrapPeer
	var asking sync.WaitGroup
	for i, to := range f.listed {
		if to == f.self {
			continue
		}
		asking.Go(func() {
			a, h, err := f.ask(ctx, to, bootstrapRequest{})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, bootstrapPeer{storage.Member{Node: h.Node, Addr: to}, a, i, h.Name})
		})
	}
	asking.Wait()
	slices.SortFunc(all, func(a, b bootstrapPeer) int { return a.index - b.index })
	return all
}

// propose collects promises and, with a majority, has this node bootstrap the cluster.
func (f *bootstrap) propose(ctx context.Context, others []bootstrapPeer) error {
	err := f.meta.Update(func(n *storage.NodeMeta) {
		if n.Promise != nil {
			return
		}
		n.Promise = &storage.Promise{
			Formation: ident.New(),
			Proposer:  n.Node,
			Members:   []storage.Member{{Node: n.Node, Addr: f.self}},
		}
		for _, o := range others {
			n.Promise.Members = append(n.Promise.Members, o.Member)
		}
	})
	n := f.meta.Load()
	if err != nil || n.Promise == nil || n.Promise.Proposer != n.Node {
		return err // nil if this node has meanwhile given its promise to another proposer
	}
	var mu sync.Mutex
	yes := []storage.Member{{Node: n.Node, Addr: f.self}}
	var asking sync.WaitGroup
	for _, m := range n.Promise.Members {
		if m.Node == n.Node {
			continue
		}
		asking.Go(func() {
			a, h, err := f.ask(ctx, m.Addr, bootstrapRequest{Promise: n.Promise})
			if err == nil && a.Yes && h.Node == m.Node {
				mu.Lock()
				defer mu.Unlock()
				yes = append(yes, m)
			}
		})
	}
	asking.Wait()
	if len(yes) >= election.Quorum(len(f.listed)) {
		slices.SortFunc(yes, func(a, b storage.Member) int {
			return slices.Index(f.listed, a.Addr) - slices.Index(f.listed, b.Addr)
		})
		f.log.Info("founding the cluster", "formation", n.Promise.Formation, "members", len(yes), "listed", len(f.listed))
		return f.meta.Update(func(n *storage.NodeMeta) {
			n.Formation, n.Generation, n.BootstrapPending, n.ImportPending = n.Promise.Formation, 1, true, f.standaloneState != nil
			n.Promise = &storage.Promise{Formation: n.Promise.Formation, Proposer: n.Node, Members: yes}
		})
	}
	// No majority: abort the others' promises, then drop this node's own.
	for _, m := range n.Promise.Members {
		if m.Node != n.Node {
			_, _, _ = f.ask(ctx, m.Addr, bootstrapRequest{Abort: &n.Promise.Formation})
		}
	}
	return f.meta.Update(func(n *storage.NodeMeta) { n.Promise = nil })
}

// The bootstrapping node writes raft's initial state: a term, the members, and its standalone
// state, if any. That takes several synced writes, and the process can die between any two. So
// BootstrapPending stays set in the metadata until all are written, and after a restart the
// contents of the disk determine what is left to do.

// writeInitialState writes the initial state if this node is the one to bootstrap. It is called
// before raft starts.
func (f *bootstrap) writeInitialState(store *storage.Store) error {
	p := f.meta.Load()
	bootstraps := p.BootstrapPending
	if !bootstraps && !p.RecoverPending {
		// An older version may have cleared BootstrapPending when only the term was stored. The other
		// nodes have then joined, and wait for the rest of the initial state.
		var err error
		if bootstraps, err = store.IsBegun(); err != nil {
			return err
		}
	}
	if bootstraps {
		var members raft.Configuration
		for _, m := range initialMembers(p, f.self) {
			members.Servers = append(members.Servers, raft.Server{
				ID:      raft.ServerID(m.Node.String()),
				Address: raft.ServerAddress(m.Addr.String()),
			})
		}
		var state []byte
		if f.standaloneState != nil {
			state = f.standaloneState.bytes
		}
		if err := store.Begin(members, state); err != nil {
			return fmt.Errorf("found cluster: %w", err)
		}
		if f.standaloneState != nil {
			f.log.Info("the state of the single node is the cluster's now", "state", f.standaloneState.what)
		}
		if err := f.meta.Update(func(p *storage.NodeMeta) {
			p.BootstrapPending = false
			p.ImportPending = false
			p.Promise = nil
		}); err != nil {
			return err
		}
	}
	f.founded.Store(bootstraps || p.ImportPending)
	return nil
}

// initialMembers returns the nodes that have promised. If the promise is gone it returns only this
// node, which adds the others from the peer list once it leads.
func initialMembers(n storage.NodeMeta, self netip.AddrPort) []storage.Member {
	if n.Promise == nil {
		return []storage.Member{{Node: n.Node, Addr: self}}
	}
	return n.Promise.Members
}
