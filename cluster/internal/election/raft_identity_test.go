package election

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
)

// TestRaftByIdentity: what raft asks of a node, only that node answers, whoever
// is at its address; and what is asked counts for whom the stream belongs to.
func TestRaftByIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(1)
		ids := []ident.ID{{1}, {2}}
		var ends []*Transport
		for i, id := range ids {
			e := New(id.String(), Rank{}, 200*ms, 0, slog.New(slog.DiscardHandler))
			tr := NewTransport(e, net.Host(i, transport.Hello{Node: id, Boot: ident.New()}), memnet.Addr(i), hclog.NewNullLogger())
			defer tr.Close()
			ends = append(ends, tr)
		}
		asked := 0
		go func() {
			for {
				select {
				case rpc := <-ends[1].Consumer():
					asked++
					switch q := rpc.Command.(type) {
					case *raft.RequestVoteRequest:
						rpc.Respond(&raft.RequestVoteResponse{Term: q.Term, Granted: true}, nil)
					case *raft.AppendEntriesRequest:
						rpc.Respond(&raft.AppendEntriesResponse{Term: q.Term, Success: true}, nil)
					}
				case <-ends[1].stopped:
					return
				}
			}
		}()
		at := raft.ServerAddress(memnet.Addr(1).String())
		vote := func(of ident.ID, by ident.ID) error {
			q := &raft.RequestVoteRequest{ID: []byte(by.String()), Term: 3}
			return ends[0].RequestVote(raft.ServerID(of.String()), at, q, &raft.RequestVoteResponse{})
		}
		beat := func(of ident.ID, by ident.ID) error {
			q := &raft.AppendEntriesRequest{ID: []byte(by.String()), Addr: []byte(memnet.Addr(0).String()), Term: 3}
			return ends[0].AppendEntries(raft.ServerID(of.String()), at, q, &raft.AppendEntriesResponse{})
		}
		wiped := ident.ID{9} // was at that address before
		if err := vote(ids[1], ids[0]); err != nil || asked != 1 {
			t.Fatalf("a vote between two that are who they say: %v, asked %d times", err, asked)
		}
		if err := vote(wiped, ids[0]); err == nil || !strings.Contains(err.Error(), "another node") {
			t.Errorf("the vote of a node that is no more: %v", err)
		}
		if err := beat(wiped, ids[0]); err == nil {
			t.Error("a node that is no more has acknowledged")
		}
		if p, err := ends[0].AppendEntriesPipeline(raft.ServerID(wiped.String()), at); err == nil {
			t.Error("a pipeline to a node that is no more")
			p.Close()
		}
		if err := vote(ids[1], wiped); err == nil {
			t.Error("a vote was given to who asked in the name of another")
		}
		if err := beat(ids[1], wiped); err == nil {
			t.Error("a heartbeat in the name of another was acknowledged")
		}
		if asked != 1 || ends[1].elector.State.leader != "" {
			t.Errorf("asked %d times, and %q was heard", asked, ends[1].elector.State.leader)
		}
		if err := beat(ids[1], ids[0]); err != nil || ends[1].elector.State.leader != ids[0].String() {
			t.Errorf("a true heartbeat: %v, heard %q", err, ends[1].elector.State.leader)
		}
	})
}

// TestReleasedByAnother: only who leads a term lets it go.
func TestReleasedByAnother(t *testing.T) {
	e := New("a", Rank{}, 200*ms, 0, slog.New(slog.DiscardHandler))
	e.onLeaderContact("b", ident.New(), 3)
	if e.OnRelease(Release{Term: 3, From: "c"}, false); e.State.releasedTerm != 0 {
		t.Error("c has released what b leads")
	}
	if e.OnRelease(Release{Term: 3, From: "b"}, false); e.State.releasedTerm != 3 {
		t.Error("b has not released what it leads")
	}
}
