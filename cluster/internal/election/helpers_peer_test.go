package election

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/internal/base/wait"
)

// requestKind is a kind of request between nodes.
type requestKind string

const (
	pollRequest       requestKind = "poll"
	preVoteRequest    requestKind = "pre-vote"
	voteRequest       requestKind = "vote"
	heartbeatRequest  requestKind = "heartbeat"
	entriesRequest    requestKind = "entries"
	snapshotRequest   requestKind = "snapshot"
	timeoutNowRequest requestKind = "TimeoutNow"
)

// reaction is how a scriptedPeer replies. The zero value agrees at once.
type reaction struct {
	delay   time.Duration
	refuses bool
	fails   bool   // the reply is an error
	term    uint64 // the term in the reply; zero: the request's
}

var noReply = reaction{delay: time.Hour}

// receivedRequest is a request that has arrived at a scriptedPeer.
type receivedRequest struct {
	at      int
	request any
}

// scriptedPeer is another member as a testNode sees it. It speaks raft's protocol, but has no rules: it
// sends what the test says, and replies as the test has set.
type scriptedPeer struct {
	node  *testNode
	id    string
	addr  raft.ServerAddress
	hello transport.Hello
	host  *memnet.Host
	trans *raft.NetworkTransport

	mu        sync.Mutex
	reactions map[requestKind]reaction
	received  map[requestKind][]receivedRequest
	streams   map[net.Conn]bool // the open streams that the node has dialled
	accepted  int               // all streams that the node has dialled
}

func startPeer(n *testNode, place int) *scriptedPeer {
	p := &scriptedPeer{
		node:      n,
		id:        helloOf(place).Node.String(),
		addr:      raft.ServerAddress(memnet.Addr(place).String()),
		hello:     helloOf(place),
		host:      n.net.Host(place, helloOf(place)),
		reactions: map[requestKind]reaction{},
		received:  map[requestKind][]receivedRequest{},
		streams:   map[net.Conn]bool{},
	}
	p.trans = raft.NewNetworkTransportWithLogger(peerStreams{p}, 1, time.Minute, hclog.NewNullLogger())
	go p.serve(n.t.Context())
	return p
}

func (p *scriptedPeer) serve(ctx context.Context) {
	for {
		select {
		case rpc := <-p.trans.Consumer():
			go func() { rpc.Respond(p.reply(ctx, rpc)) }()
		case <-ctx.Done():
			p.trans.Close()
			p.host.Vanish(false)
			return
		}
	}
}

func (p *scriptedPeer) reply(ctx context.Context, rpc raft.RPC) (any, error) {
	switch q := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		r, err := p.receive(ctx, preVoteRequest, q)
		return &raft.RequestPreVoteResponse{Term: max(r.term, q.Term), Granted: !r.refuses}, err
	case *raft.RequestVoteRequest:
		r, err := p.receive(ctx, voteRequest, q)
		return &raft.RequestVoteResponse{Term: max(r.term, q.Term), Granted: !r.refuses}, err
	case *raft.AppendEntriesRequest:
		kind := entriesRequest
		if q.PrevLogEntry == 0 && q.PrevLogTerm == 0 && len(q.Entries) == 0 && q.LeaderCommitIndex == 0 {
			kind = heartbeatRequest
		}
		r, err := p.receive(ctx, kind, q)
		return &raft.AppendEntriesResponse{Term: max(r.term, q.Term), Success: !r.refuses}, err
	case *raft.InstallSnapshotRequest:
		io.Copy(io.Discard, rpc.Reader)
		r, err := p.receive(ctx, snapshotRequest, q)
		return &raft.InstallSnapshotResponse{Term: max(r.term, q.Term), Success: !r.refuses}, err
	}
	_, err := p.receive(ctx, timeoutNowRequest, rpc.Command)
	return &raft.TimeoutNowResponse{}, err
}

// receive records a request, and returns when the reply is due.
func (p *scriptedPeer) receive(ctx context.Context, kind requestKind, request any) (reaction, error) {
	p.mu.Lock()
	p.received[kind] = append(p.received[kind], receivedRequest{p.node.now(), request})
	r := p.reactions[kind]
	p.mu.Unlock()
	if (r.delay > 0 && !wait.Sleep(ctx, r.delay)) || r.fails {
		return r, errors.New("the peer has failed")
	}
	return r, nil
}

// react sets how the peer replies to the requests of a kind that arrive from now on.
func (p *scriptedPeer) react(kind requestKind, r reaction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reactions[kind] = r
}

// requests returns the requests of a kind that have arrived.
func (p *scriptedPeer) requests(kind requestKind) []receivedRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.received[kind]
}

// count returns how many requests of a kind have arrived at or after a time.
func (p *scriptedPeer) count(kind requestKind, from int) (count int) {
	for _, r := range p.requests(kind) {
		if r.at >= from {
			count++
		}
	}
	return count
}

// first returns when the first request of a kind arrived, or never.
func (p *scriptedPeer) first(kind requestKind) int {
	if all := p.requests(kind); len(all) > 0 {
		return all[0].at
	}
	return never
}

// setPriority tells the node the peer's priority, and puts it into the peer's later hellos.
func (p *scriptedPeer) setPriority(priority int32) {
	p.hello.Priority = priority
	p.host.Hello.Priority = priority
	p.node.RecordPeer(p.hello)
}

// streamCounts returns how many streams from the node are open, and how many there have been.
func (p *scriptedPeer) streamCounts() (open, all int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.streams), p.accepted
}

// closeStreams closes the streams from the node, as a restart of the peer would.
func (p *scriptedPeer) closeStreams() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.streams {
		c.Close()
	}
}

func (p *scriptedPeer) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(p.id), Addr: []byte(p.addr)}
}

var errRefused = errors.New("the node has refused")

// outcome returns err, or errRefused for a reply that does not agree.
func outcome(err error, agrees bool) error {
	if err == nil && !agrees {
		return errRefused
	}
	return err
}

func (p *scriptedPeer) sendHeartbeat(term uint64) error {
	return p.sendAppend(raft.AppendEntriesRequest{Term: term})
}

// sendEntries sends the entries of a term from index 2 to last, which follow the node's first entry.
func (p *scriptedPeer) sendEntries(term, last uint64) error {
	return p.sendAppend(raft.AppendEntriesRequest{Term: term, PrevLogEntry: 1, PrevLogTerm: 1, Entries: logEntries(term, 2, last)})
}

func logEntries(term, first, last uint64) (all []*raft.Log) {
	for index := first; index <= last; index++ {
		all = append(all, &raft.Log{Index: index, Term: term})
	}
	return all
}

func (p *scriptedPeer) sendAppend(q raft.AppendEntriesRequest) error {
	q.RPCHeader = p.header()
	var reply raft.AppendEntriesResponse
	err := p.trans.AppendEntries("", "", &q, &reply)
	return outcome(err, reply.Success)
}

func (p *scriptedPeer) sendSnapshot(term, last uint64) error {
	const data = "state"
	q := raft.InstallSnapshotRequest{
		RPCHeader:          p.header(),
		SnapshotVersion:    raft.SnapshotVersionMax,
		Term:               term,
		LastLogIndex:       last,
		LastLogTerm:        term,
		Configuration:      raft.EncodeConfiguration(p.node.raft.GetConfiguration().Configuration()),
		ConfigurationIndex: 1,
		Size:               int64(len(data)),
	}
	var reply raft.InstallSnapshotResponse
	err := p.trans.InstallSnapshot("", "", &q, &reply, strings.NewReader(data))
	return outcome(err, reply.Success)
}

func (p *scriptedPeer) sendTimeoutNow() error {
	return p.trans.TimeoutNow("", "", &raft.TimeoutNowRequest{RPCHeader: p.header()}, &raft.TimeoutNowResponse{})
}

// logEnd is the last entry of a log.
type logEnd struct{ term, index uint64 }

// ask sends a poll, a pre-vote request or a vote request for a term, and reports whether the node agrees.
func (p *scriptedPeer) ask(kind requestKind, term uint64, log logEnd) bool {
	switch kind {
	case preVoteRequest:
		q := raft.RequestPreVoteRequest{RPCHeader: p.header(), Term: term, LastLogTerm: log.term, LastLogIndex: log.index}
		var reply raft.RequestPreVoteResponse
		return p.trans.RequestPreVote("", "", &q, &reply) == nil && reply.Granted
	case voteRequest:
		q := raft.RequestVoteRequest{RPCHeader: p.header(), Term: term, LastLogTerm: log.term, LastLogIndex: log.index}
		var reply raft.RequestVoteResponse
		return p.trans.RequestVote("", "", &q, &reply) == nil && reply.Granted
	}
	q := Poll{From: p.id, Rank: Rank{Priority: int(p.hello.Priority)}, LastTerm: log.term, LastIndex: log.index}
	return p.node.AnswerPoll(q, p.node.t.Context().Done())
}

// peerStreams is the raft.StreamLayer of a scriptedPeer. Every dial goes to the testNode.
type peerStreams struct{ *scriptedPeer }

func (p peerStreams) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return p.host.Dial(p.node.t.Context(), memnet.Addr(0), transport.PurposeRaft)
}

func (p peerStreams) Accept() (net.Conn, error) {
	select {
	case s := <-p.host.Accept(transport.PurposeRaft):
		p.mu.Lock()
		defer p.mu.Unlock()
		p.streams[s.Conn] = true
		p.accepted++
		return acceptedStream{s.Conn, p.scriptedPeer}, nil
	case <-p.node.t.Context().Done():
		return nil, net.ErrClosed
	}
}

func (peerStreams) Close() error { return nil }

func (peerStreams) Addr() net.Addr { return &net.TCPAddr{} }

// acceptedStream removes itself from the peer's open streams when it is closed.
type acceptedStream struct {
	net.Conn
	peer *scriptedPeer
}

func (s acceptedStream) Close() error {
	s.peer.mu.Lock()
	defer s.peer.mu.Unlock()
	delete(s.peer.streams, s.Conn)
	return s.Conn.Close()
}
