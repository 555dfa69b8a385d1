package cluster

import (
	"fmt"
	"net/netip"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/storage"
)

// The bootstrapping node writes raft's initial state: a term, the members, and its standalone
// state, if any. Each is synced separately, and the process can die between any two. So
// BootstrapPending stays set in the metadata until all are written, and after a restart the
// contents of the disk determine what is left to do.

// writeInitialState writes the initial state if this node is the one to bootstrap. It is called before
// raft starts.
func (f *bootstrap) writeInitialState(store *storage.Store) error {
	p := f.meta.Load()
	bootstraps := p.BootstrapPending
	if !bootstraps && !p.RecoverPending {
		// Older versions treated a stored term as a finished bootstrap. The other nodes have joined
		// and are waiting for the rest.
		var err error
		if bootstraps, err = store.IsBegun(); err != nil {
			return err
		}
	}
	if bootstraps {
		var members raft.Configuration
		for _, m := range initialMembers(p, f.self) {
			members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(m.Node.String()), Address: raft.ServerAddress(m.Addr.String())})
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
		if err := f.meta.Update(func(p *storage.NodeMeta) { p.BootstrapPending, p.ImportPending, p.Promise = false, false, nil }); err != nil {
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
