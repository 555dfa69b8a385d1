package election

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/transport"
)

// connListener is a stream of raft's protocol that another node has dialed, as a listener
// that accepts just that one. A request does not tell on which stream it came, so
// each stream has a transport of raft's of its own: what is asked there counts
// for the node that has proved itself there, and for no other.
type connListener struct {
	conn      *closeNotifyConn
	pending   chan struct{} // holds the one accept
	closed    chan struct{} // closed with the transport
	closeOnce sync.Once
}

func (c *connListener) Accept() (net.Conn, error) {
	select {
	case <-c.pending:
		return c.conn, nil
	case <-c.closed:
		return nil, net.ErrClosed
	}
}

// Dial is never used.
func (c *connListener) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}

func (c *connListener) Addr() net.Addr { return c.conn.LocalAddr() }

func (c *connListener) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return nil
}

// closeNotifyConn tells when it is over.
type closeNotifyConn struct {
	*trackedConn
	closed    chan struct{}
	closeOnce sync.Once
}

// Read says of any end of the stream that it is the end: raft would log the
// others as errors, and they are what happens when a process ends.
func (c *closeNotifyConn) Read(b []byte) (int, error) {
	n, err := c.trackedConn.Read(b)
	if err != nil && transport.IsConnClosed(err) {
		err = io.EOF
	}
	return n, err
}

func (c *closeNotifyConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.trackedConn.Close()
}

// acceptLoop takes what others have dialed.
func (t *Transport) acceptLoop() {
	for {
		select {
		case s, ok := <-t.Layer.streams.Accept(transport.PurposeRaft):
			if !ok {
				return
			}
			t.elector.RecordPeer(s.Hello)
			if c, err := t.Layer.track(s); err == nil {
				t.goroutines.Go(func() { t.serveConn(c) })
			}
		case <-t.stopped:
			return
		}
	}
}

// serveConn hands what a peer asks to raft, until its stream ends. The rules see it
// first.
func (t *Transport) serveConn(c *trackedConn) {
	e := &connListener{conn: &closeNotifyConn{trackedConn: c, closed: make(chan struct{})}, pending: make(chan struct{}, 1), closed: make(chan struct{})}
	e.pending <- struct{}{}
	config := *t.acceptConfig
	config.Stream = e
	below := raft.NewNetworkTransportWithConfig(&config)
	defer e.conn.Close()
	defer func() { _ = below.Close() }()
	said := liveness{last: time.Now()}
	below.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !t.handleRPC(rpc, c, &said) {
			e.conn.Close()
		}
	})
	for {
		select {
		case rpc := <-below.Consumer():
			if !t.handleRPC(rpc, c, &said) {
				return
			}
		case <-e.conn.closed:
			return
		case <-t.stopped:
			return
		}
	}
}

// liveness finds out whether what arrives on a stream shows that its sender is alive now.
// The kernel of a dead process still delivers what was sent before, as soon as the
// network lets it: after a silence the first words may be that. They count again when
// more have followed for a heartbeat.
type liveness struct {
	last    time.Time // when it spoke
	resumed time.Time // when it broke its last silence
}

// observe notes that something has arrived, and reports whether it is a sign of life.
func (l *liveness) observe(now time.Time, hb time.Duration) bool {
	if now.Sub(l.last) > 3*hb {
		l.resumed = now
	}
	l.last = now
	return l.resumed.IsZero() || now.Sub(l.resumed) >= hb
}

// errWrongSender answers who asks in the name of another.
var errWrongSender = errors.New("asked in the name of another node")

// handleRPC looks at one request of a node, and reports whether the stream is of further use. It
// is called once at a time for each stream, as raft answers before it reads on.
func (t *Transport) handleRPC(rpc raft.RPC, from *trackedConn, said *liveness) bool {
	h := rpc.Command.(raft.WithRPCHeader).GetRPCHeader()
	if string(h.ID) != from.node {
		t.elector.log.Warn("raft request rejected: it names another node", "member", from.node, "name", transport.Sanitize(string(h.ID)))
		rpc.Respond(nil, errWrongSender)
		return false
	}
	if now := time.Now(); said.observe(now, t.elector.Timeout()) {
		t.elector.Note(from.node, func(p *Peer) { p.SpokeAt = now })
	}
	switch q := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if isHeartbeat(q) {
			t.heartbeat(rpc, from)
			return true
		}
		if !t.elector.onLeaderContact(from.node, from.process, q.Term) {
			rpc.Respond(nil, errInFallback)
			return true
		}
	case *raft.InstallSnapshotRequest:
		if !t.elector.onLeaderContact(from.node, from.process, q.Term) {
			rpc.Respond(nil, errInFallback)
			return false // a snapshot follows, which nobody reads
		}
		return t.installSnapshot(rpc, q.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if t.elector.InFallback() {
			rpc.Respond(nil, errInFallback)
			return true
		}
		t.elector.onTransferRequest()
		// A successor stands as soon as it hears the release. Told again once it has won, raft
		// would give up the new term, and nobody may vote for a heartbeat timeout.
		if r := t.elector.Raft.Load(); r != nil && r.State() != raft.Follower {
			rpc.Respond(&raft.TimeoutNowResponse{}, nil)
			return true
		}
	case *raft.RequestVoteRequest, *raft.RequestPreVoteRequest:
		t.handleVote(rpc, from.node)
		return true
	}
	return t.deliver(rpc)
}

// installSnapshot gives a snapshot to raft, and reports whether the stream is of further use. Raft
// removes its log then. Where the log went on beyond the snapshot raft 1.8.0 keeps believing that
// it does: it refuses what comes next, and gets the same snapshot again and again. A new life
// reads what is there.
func (t *Transport) installSnapshot(rpc raft.RPC, last uint64) bool {
	answer := make(chan raft.RPCResponse, 1)
	if !t.deliver(raft.RPC{Command: rpc.Command, Reader: rpc.Reader, RespChan: answer}) {
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return false
	}
	select {
	case a := <-answer:
		p, ok := a.Response.(*raft.InstallSnapshotResponse)
		if r := t.elector.Raft.Load(); ok && p.Success && r.LastIndex() > last && t.RequestRestart != nil {
			t.RequestRestart()
		}
		rpc.Respond(a.Response, a.Error)
		return true
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return false
	}
}

// heartbeat is called beside raft's main loop, which may be waiting for the
// disk. What could change raft's term or state nevertheless goes there: raft's
// own fast path would race with the votes it handles.
func (t *Transport) heartbeat(rpc raft.RPC, from *trackedConn) {
	q := rpc.Command.(*raft.AppendEntriesRequest)
	if !t.elector.onLeaderContact(from.node, from.process, q.Term) {
		rpc.Respond(nil, errInFallback)
		return
	}
	r, beat := t.elector.Raft.Load(), t.heartbeatHandler.Load()
	if r != nil && beat != nil && r.State() == raft.Follower && r.CurrentTerm() == q.Term {
		(*beat)(rpc)
		return
	}
	t.deliver(rpc)
}

// deliver gives a request to raft, and reports whether raft took it before its end.
func (t *Transport) deliver(rpc raft.RPC) bool {
	select {
	case t.rpcs <- rpc:
		return true
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return false
	}
}

// handleVote holds a request back until this node may vote, and looks again before the
// vote leaves: a heartbeat may have been acknowledged in between.
func (t *Transport) handleVote(rpc raft.RPC, candidate string) {
	term, index := candidateLogEntry(rpc.Command)
	if !t.elector.awaitFallbackEnd(term, index, t.stopped) || !t.elector.awaitVoteAllowed(t.stopped) {
		rpc.Respond(nil, errVoteTooEarly)
		return
	}
	t.elector.votesInRaft.Add(1)
	defer t.elector.votesInRaft.Add(-1)
	answer := make(chan raft.RPCResponse, 1)
	if !t.deliver(raft.RPC{Command: rpc.Command, RespChan: answer}) {
		rpc.Respond(nil, raft.ErrTransportShutdown)
		return
	}
	select {
	case a := <-answer:
		switch v := a.Response.(type) {
		case *raft.RequestPreVoteResponse:
			v.Granted = v.Granted && t.elector.confirmPreVote(candidate)
		case *raft.RequestVoteResponse:
			if !v.Granted {
				t.elector.onVoteRefused()
			} else if !t.elector.confirmVote() {
				a = raft.RPCResponse{Error: errVoteTooEarly}
			}
		}
		if a.Response == nil && a.Error == nil {
			a.Error = errVoteTooEarly
		}
		rpc.Respond(a.Response, a.Error)
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrTransportShutdown)
	}
}

// candidateLogEntry is how far the log of one reaches who wants to be elected.
func candidateLogEntry(command any) (term, index uint64) {
	switch q := command.(type) {
	case *raft.RequestVoteRequest:
		return q.LastLogTerm, q.LastLogIndex
	case *raft.RequestPreVoteRequest:
		return q.LastLogTerm, q.LastLogIndex
	}
	return 0, 0
}
