package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// netSession is an HTTP/2 client on goroutines. Each stream is served by an httpConn.
type netSession struct {
	conn    *netConn
	ctx     context.Context // ends with conn
	streams sync.WaitGroup
	// turn holds a token while a stream may select a server. A new client sends many requests at
	// once, which must not each get a different server, nor all race for a server's last free slot.
	turn  wait.Signal
	freed wait.Signal // a stream has ended

	framedConn
	http2Client        // guarded by mu, like the rest
	onBegun     func() // is called at the first request; nil afterwards
}

// netStream is a stream of a netSession, and the client's side of its netConns.
type netStream struct {
	clientStream
	streamConn
	session *netSession
	cancel  context.CancelFunc
	hasTurn bool
}

// serveHTTP2 returns when the client's connection and all its streams have ended. early is what has
// been read from it already.
func (c *netConn) serveHTTP2(ctx context.Context, from requester, mode state.Forwarded, early []byte) {
	e, f := c.engine, c.frontend
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // streams outlast the engine's, see stop
	s := &netSession{
		conn: c, ctx: ctx, turn: wait.NewSignal(), freed: wait.NewSignal(), onBegun: c.countAsSlow(),
		http2Client: http2Client{entry: f, from: from, forwarded: mode, number: c.number},
	}
	s.turn.Send()
	s.init(c.conns[clientSide], newHTTP2(f, c.client, e.headTime, time.Now()), s.serveReady)
	s.locked(func() { s.protocol.Receive(early, time.Now()) })
	c.mu.Lock()
	c.session, c.betweenMessages, c.leaveIdleServer = s, nil, nil
	c.mu.Unlock()
	c.touch()
	c.checkIdle()
	defer context.AfterFunc(e.draining, func() { s.locked(s.protocol.Shutdown) })()
	var others sync.WaitGroup
	others.Go(s.runTimer)
	others.Go(s.runSender)
	err := s.receive(func(n int) {
		c.read[clientSide].Add(uint64(n))
		c.touch()
	})
	if !errors.Is(err, io.EOF) && !timedOut(err) {
		c.setCause(ClientReset)
	}
	s.locked(s.protocol.Abort)
	s.end()
	c.close()
	cancel()
	others.Wait()
	s.streams.Wait()
	s.locked(s.stopBeingSlow)
	e.idleServers.with(func() { e.idleServers.removeOwn(&s.http2Client) })
	s.release()
}

// runSender sends frames. After the last it begins the lingering close: a reset could destroy them.
func (s *netSession) runSender() {
	c := s.conn
	if err := s.send(func(n int) { c.sent.Add(uint64(n)); c.touch() }); err != nil {
		c.close()
		s.end() // the receiver may be waiting for room
		return
	}
	s.awaitDelivery()
	_ = c.raw.SetDeadline(time.Now().Add(lastResponseTimeout))
	c.closeWrite(clientSide)
}

// awaitDelivery waits until the client has the end of its responses. After a close, its next
// WINDOW_UPDATE would cause a reset that discards them. runTimer bounds the wait.
func (s *netSession) awaitDelivery() {
	broken := false
	s.locked(func() { broken = s.protocol.Broken() })
	for !broken && rawconn.Unacked(s.conn.raw) > 0 {
		select {
		case <-s.ended:
			return
		case <-time.After(lastResponseTimeout / 20):
		}
	}
}

// runTimer applies the protocol's timeouts. At the end it bounds the wait for a client that does not
// read its last frames.
func (s *netSession) runTimer() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	done, broken := false, false
	for !done {
		select {
		case <-s.ended:
			return
		case <-timer.C:
		}
		s.locked(func() {
			timer.Reset(s.protocol.Tick(time.Now()))
			done, broken = s.protocol.Done(), s.protocol.Broken()
		})
	}
	if broken {
		_ = s.conn.raw.SetDeadline(time.Now().Add(lastResponseTimeout))
	} else {
		s.conn.startFlush()
	}
}

// stop is flushAndClose for an HTTP/2 client. Its streams may finish only if the process ends, which
// waits a moment for them.
func (s *netSession) stop(why Cause) {
	idle := false
	s.locked(func() {
		s.protocol.StopAccepting()
		idle = s.protocol.Idle()
	})
	if !idle && why != ShutDown {
		s.conn.reset()
	}
}

// countAsSlow adds c to the clients whose request head is pending, see slowClients. Calling over
// removes it.
func (c *netConn) countAsSlow() (over func()) {
	f := c.frontend
	slow := f.readingHead.add(func() {
		f.countFault(http1.FaultTooManySlow, c.client)
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	return func() { f.readingHead.remove(slow) }
}

// stopBeingSlow is called with mu held. The list's lock comes before those of a netConn, and these
// before mu, so another goroutine takes it.
func (s *netSession) stopBeingSlow() {
	if over := s.onBegun; over != nil {
		s.onBegun = nil
		s.conn.engine.work.Go(over)
	}
}

// serveReady starts or wakes the goroutines of the streams that are ready. The caller holds mu.
func (s *netSession) serveReady() {
	for ready := s.protocol.NextReady(); ready != nil; ready = s.protocol.NextReady() {
		if stream, ok := ready.Owner.(*netStream); ok {
			if stream.wake(); ready.Failed() {
				stream.cancel()
			}
			continue
		}
		s.stopBeingSlow()
		ctx, cancel := context.WithCancel(s.ctx)
		stream := &netStream{clientStream: s.newStream(ready, time.Now()), session: s, cancel: cancel}
		stream.init(&s.framedConn, ready)
		ready.Owner = stream
		s.streams.Go(func() { stream.serve(ctx) })
	}
}

// serve serves the stream's request.
func (s *netStream) serve(ctx context.Context) {
	session := s.session
	c := session.conn.sibling(session.entry)
	c.isStream, c.passedOn, c.number, c.cancel = true, true, s.number, s.cancel
	c.raw, c.conns[clientSide], c.addrs = s, s, session.conn.clientAddrs()
	h := c.newHTTPConn(session.from, session.forwarded)
	h.stream, h.httpExchange.stream = s, &s.clientStream
	stopWatching := context.AfterFunc(ctx, h.abandon)
	if !c.engine.add(c, nil) {
		c.setCause(NodeStandsBy)
		s.locked(s.Refuse)
	} else if err := h.readHead(true); err != nil {
		h.endRequests(err)
	} else if h.findServer(ctx) {
		h.useServer(ctx)
	}
	stopWatching() // release ends ctx
	h.release()
	s.locked(func() { s.release(c.engine.engineShare) })
	if session.freed.Send(); s.service != nil {
		c.engine.connFreed(s.service)
	}
}

// abandon ends a stream that the client has reset.
func (h *httpConn) abandon() {
	h.xmu.Lock()
	c := h.netConn
	h.xmu.Unlock()
	if c.loadFlag(&c.open) {
		c.setCause(ClientReset)
	}
	c.reset()
}

// streamPoll is how often a stream that has no slot tries again.
const streamPoll = 50 * time.Millisecond

// findServer waits for a connection slot of f, and then gets the request a server there.
func (s *netStream) findServer(ctx context.Context, h *httpConn, f *frontend) bool {
	e := h.engine
	poll := time.NewTicker(streamPoll)
	defer poll.Stop()
	for s.takeTurn(ctx) {
		hasIdle, admitted, why := false, false, causeUnset
		e.idleServers.with(func() { hasIdle = e.idleServers.hasOwn(f, &h.httpExchange, e.opts.Clock.At(time.Now())) })
		s.locked(func() { admitted, why = s.admit(f, &h.httpExchange, e.engineShare, hasIdle, time.Now()) })
		if admitted {
			s.session.freed.Send() // the next may fit, too
			h.changeService(f)
			return h.connectFor(ctx, false)
		}
		if s.passTurn(nil); why != causeUnset {
			h.refuse(f, why)
			return false
		}
		select {
		case <-s.session.freed:
		case <-poll.C:
		case <-ctx.Done():
		}
	}
	return false
}

func (s *netStream) takeTurn(ctx context.Context) bool {
	select {
	case <-s.session.turn:
		s.hasTurn = true
	case <-ctx.Done():
	}
	return s.hasTurn
}

// passTurn lets the next stream select. v is the server of this one, or nil.
func (s *netStream) passTurn(v *backend.Server) {
	if v != nil {
		s.locked(func() { s.noteServer(v) })
	}
	if s.hasTurn {
		s.hasTurn = false
		s.session.turn.Send()
	}
}

// ended reports whether the response is complete.
func (s *netStream) ended() (yes bool) {
	s.session.mu.Lock()
	defer s.session.mu.Unlock()
	return s.Responded()
}

// passReset resets the stream as its gRPC server has done, and reports whether that has.
func (s *netStream) passReset(server net.Conn) (reset bool) {
	var code http2.Code
	if g, ok := server.(*grpcConn); ok {
		g.locked(func() {
			code, reset = g.client.ResetCode()
			reset = reset && (g.wasReset || !g.client.Broken())
		})
	}
	if reset {
		s.locked(func() { s.Reset(code) })
	}
	return reset
}

// Read and Write are those that block.
func (s *netStream) Read(b []byte) (int, error)  { return s.streamConn.Read(b) }
func (s *netStream) Write(b []byte) (int, error) { return s.streamConn.Write(b) }

// CloseWrite passes on that the server has closed its connection.
func (s *netStream) CloseWrite() error {
	s.locked(s.Stream.CloseWrite)
	return nil
}

// Close resets the stream, unless it has ended.
func (s *netStream) Close() error {
	s.locked(s.Stream.Close)
	s.wake()
	return nil
}
