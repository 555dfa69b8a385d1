package storage

import (
	"errors"

	"github.com/hashicorp/raft"
)

// firstTerm is what raft.BootstrapCluster begins with. No leader has it: the first one's
// term is the next.
const firstTerm = 1

// IsBegun reports whether a node that bootstraps has begun with its term and come no further. Who has joined
// a cluster is never in this term.
func (s *Store) IsBegun() (bool, error) {
	if empty, err := s.IsEmpty(); err != nil || !empty {
		return false, err
	}
	term, err := s.Log.GetUint64([]byte(keyTerm))
	if err != nil || term != firstTerm {
		return false, err
	}
	voted, err := s.Log.GetUint64([]byte(keyVoteTerm))
	return voted == 0, err
}

// Begin writes what raft begins with on the node that bootstraps a cluster, unless it is there: the members, and
// a state, if there is one.
func (s *Store) Begin(members raft.Configuration, state []byte) error {
	if empty, err := s.IsEmpty(); !empty || err != nil {
		return err
	}
	// A term alone is what a process leaves that died here. To raft it would be a
	// cluster that has begun. Nothing was sent in it.
	if err := s.Log.SetUint64([]byte(keyTerm), 0); err != nil {
		return err
	}
	if state == nil {
		return WriteFirstLog(s.Meta.Node.String(), s.Log, s.Log, s.Snapshots, members)
	}
	return s.writeFirstSnapshot(members, state)
}

// WriteFirstLog begins a log with the members.
func WriteFirstLog(id string, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, members raft.Configuration) error {
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(id)
	_, idle := raft.NewInmemTransport("") // only to write addresses down
	return raft.BootstrapCluster(rc, logs, stable, snaps, idle, members)
}

// writeFirstSnapshot begins with a snapshot in the place of the first entry. So nobody can lead
// without the state, or have entries that begin before it.
func (s *Store) writeFirstSnapshot(members raft.Configuration, state []byte) error {
	if err := s.Log.SetUint64([]byte(keyTerm), firstTerm); err != nil {
		return err
	}
	_, idle := raft.NewInmemTransport("")
	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, 1, firstTerm, members, 1, idle)
	if err != nil {
		return err
	}
	if _, err := sink.Write(state); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
