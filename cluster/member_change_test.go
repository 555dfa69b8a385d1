package cluster

import (
	"bytes"
	"cmp"
	"io"
	"net/netip"
	"testing"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/state"
)

func TestReconfigure(t *testing.T) {
	id := func(n byte) ident.ID { return ident.ID{n} }
	server := func(n byte, addr int, s raft.ServerSuffrage) raft.Server {
		return raft.Server{Suffrage: s, ID: raft.ServerID(id(n).String()), Address: raft.ServerAddress(memnet.Addr(addr).String())}
	}
	alive := func(n byte, addr int, applied uint64) peerReport {
		return peerReport{Applied: applied, hello: transport.Hello{Node: id(n), Addr: memnet.Addr(addr)}}
	}
	at := func(addr int) Peer { return Peer{Addr: memnet.Addr(addr)} }
	boot := func(h peerReport, n byte) peerReport {
		h.hello.Boot = ident.ID{n}
		return h
	}
	gone := func(h peerReport) peerReport {
		h.RemovedBy = "ann"
		return h
	}
	peers := []Peer{{Addr: memnet.Addr(1)}, {Addr: memnet.Addr(2)}, {Addr: memnet.Addr(3)}}
	three := []raft.Server{server(1, 1, raft.Voter), server(2, 2, raft.Voter), server(3, 3, raft.Voter)}
	for _, c := range []struct {
		name    string
		servers []raft.Server
		alive   []peerReport
		want    memberChange
		whom    byte
		list    []Peer
		here    int
	}{
		{"all as it should be", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeNone, 0, nil, 0},
		{"a dead one stays", three, []peerReport{alive(2, 2, 100)}, changeNone, 0, nil, 0},
		{"a new one learns", three[:2], []peerReport{alive(2, 2, 100), alive(3, 3, 0)}, changeAddLearner, 3, nil, 0},
		{"one that is not listed does not", three[:2], []peerReport{alive(2, 2, 100), alive(3, 9, 0)}, changeNone, 0, nil, 0},
		{"a learner that is behind waits", []raft.Server{three[0], three[1], server(3, 3, raft.Nonvoter)}, []peerReport{alive(3, 3, 10)}, changeNone, 0, nil, 0},
		{"a learner that has caught up votes", []raft.Server{three[0], three[1], server(3, 3, raft.Nonvoter)}, []peerReport{alive(3, 3, 50)}, changeAddVoter, 3, nil, 0},
		{"its place was taken: the old one goes", three, []peerReport{alive(2, 2, 100), alive(9, 3, 0)}, changeRemove, 3, nil, 0},
		{"but not when that would leave no majority", three, []peerReport{alive(9, 3, 0)}, changeNone, 0, nil, 0},
		{"nor while the old one lives", three, []peerReport{alive(2, 2, 100), alive(3, 4, 100), alive(9, 3, 0)}, changeAddVoter, 3, nil, 0},
		{"its address has changed", three, []peerReport{alive(2, 2, 100), alive(3, 4, 100)}, changeAddVoter, 3, nil, 0},
		{"one that is not listed any more goes", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeRemove, 3, peers[:2], 0},
		{"also when it is dead", three, []peerReport{alive(2, 2, 100)}, changeRemove, 3, peers[:2], 0},
		{"but not when that would leave no majority", three, []peerReport{alive(3, 3, 100)}, changeNone, 0, peers[:2], 0},
		{"nor while a place of the list is free: it may move there", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeNone, 0, []Peer{peers[0], peers[1], at(4)}, 0},
		{"nor while who is there does not vote yet", append(three[:3:3], server(4, 4, raft.Nonvoter)), []peerReport{alive(2, 2, 100), alive(3, 3, 100), alive(4, 4, 1)}, changeNone, 0, []Peer{peers[0], peers[1], at(4)}, 0},
		{"then it goes", append(three[:3:3], server(4, 4, raft.Voter)), []peerReport{alive(2, 2, 100), alive(3, 3, 100), alive(4, 4, 1)}, changeRemove, 3, []Peer{peers[0], peers[1], at(4)}, 0},
		{"nobody goes when all addresses are others", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeNone, 0, []Peer{at(4), at(5), at(6)}, 0},
		{"nor who leads", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeNone, 0, peers[1:], 0},
		{"who leads has another address", three, []peerReport{alive(2, 2, 100), alive(3, 3, 100)}, changeAddVoter, 1, []Peer{at(7), peers[1], peers[2]}, 7},
		{"who leads has the address of another until that one has told its own", three, []peerReport{alive(2, 4, 100), alive(3, 3, 100)}, changeAddVoter, 2, []Peer{peers[1], at(4), peers[2]}, 2},
		{"one that was removed does not come back", three[:2], []peerReport{alive(2, 2, 100), boot(alive(5, 3, 100), 55)}, changeNone, 0, nil, 0},
		{"until it is started again", three[:2], []peerReport{alive(2, 2, 100), boot(alive(5, 3, 100), 56)}, changeAddLearner, 5, nil, 0},
		{"nor does one that says that it was", three[:2], []peerReport{alive(2, 2, 100), gone(alive(6, 3, 100))}, changeNone, 0, nil, 0},
	} {
		all := map[ident.ID]peer{}
		for _, h := range c.alive {
			all[h.hello.Node] = peer{peerReport: h, removed: map[ident.ID]ident.ID{id(5): {55}}[h.hello.Node]}
		}
		list := peers
		if c.list != nil {
			list = c.list
		}
		m := membership{servers: c.servers, alive: all, peers: list, self: id(1).String(), addr: memnet.Addr(cmp.Or(c.here, 1)), last: 100}
		got, s, _ := m.next()
		if got != c.want || got != changeNone && parseID(s.ID) != id(c.whom) {
			t.Errorf("%s: %d for %s, want %d for %s", c.name, got, s.ID, c.want, id(c.whom))
		}
	}
}

func TestMachineThroughSnapshot(t *testing.T) {
	from, to := newFSM(state.New()), newFSM(state.New())
	for i := range 50 {
		b, err := permit(i).Append(nil)
		must(t, err)
		r := from.ApplyBatch([]*raft.Log{{Index: uint64(i + 10), Type: raft.LogCommand, Data: b}, {Index: uint64(i + 11), Type: raft.LogConfiguration}})
		if r[0].(state.Result).Err != nil || r[1] != nil {
			t.Fatal(r)
		}
	}
	snap, err := from.Snapshot()
	must(t, err)
	store := raft.NewInmemSnapshotStore()
	sink, err := store.Create(1, 60, 1, raft.Configuration{}, 0, nil)
	must(t, err)
	must(t, snap.Persist(sink))
	snap.Release()
	_, r, err := store.Open(sink.ID())
	must(t, err)
	must(t, to.Restore(r))
	if ok := to.applied.Load() >= 60; !ok || to.machine.View().Index != from.machine.View().Index || len(to.machine.View().ACL[0].Entries) != 50 {
		t.Errorf("restored: entry 60 %v, command %d, %d rules", ok, to.machine.View().Index, len(to.machine.View().ACL[0].Entries))
	}
	if err := to.Restore(io.NopCloser(bytes.NewReader([]byte("short")))); err == nil || len(to.machine.View().ACL[0].Entries) != 50 {
		t.Errorf("a broken snapshot: %v", err)
	}
}

func FuzzMessage(f *testing.F) {
	for _, m := range []message{
		{ID: 1, Poll: &election.Poll{From: ident.ID{1}.String(), LastIndex: 7}},
		{ID: 2, Released: &election.Release{Term: 3, Successor: ident.ID{2}.String(), Why: "transfer: drained"}},
		{ID: 3, Report: &nodeReport{Applied: 1, Why: "witness", Leadership: &leadership{Term: 2, Reason: election.ChangeTimeout, Applied: 9, From: ident.ID{1}.String(), AgoMS: 5}, Holder: &holderStatusJSON{true, 5, 6, 7, "eth1", 1, 2, 8, true}}},
		{Forwarded: &forwardedRequest{To: "lb1"}},
		{Forwarded: &forwardedRequest{Remove: true, To: ident.ID{1}.String(), By: "ann", Force: true}},
		{Removed: &removal{By: "ann"}},
		{Report: &nodeReport{Rank: &election.Rank{Witness: true, Priority: -3}, RemovedBy: "ann"}},
		{Bootstrap: &bootstrapRequest{Promise: &storage.Promise{Formation: ident.ID{1}, Proposer: ident.ID{2}, Members: []storage.Member{{Node: ident.ID{3}, Addr: netip.MustParseAddrPort("10.0.0.1:1")}}}}},
	} {
		var b bytes.Buffer
		if err := sendMessage(&b, m, []byte("body")); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		m, body, err := receiveMessage(bytes.NewReader(b), 1<<20)
		if err != nil {
			return
		}
		if len(body) > len(b) {
			t.Fatalf("a body of %d bytes out of %d", len(body), len(b))
		}
		var again bytes.Buffer
		if err := sendMessage(&again, m, body); err != nil {
			t.Fatal(err)
		}
		if _, body2, err := receiveMessage(&again, 1<<20); err != nil || !bytes.Equal(body, body2) {
			t.Fatalf("sent again: %v", err)
		}
	})
}
