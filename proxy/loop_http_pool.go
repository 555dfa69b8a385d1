package proxy

import (
	"syscall"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/sock"
)

// serverConn is a server connection that may serve several clients in turn. Its epoll events carry
// its own id, so passing it on takes no system call.
type serverConn struct {
	id    int32
	fd    sock.FD
	tls   *tlsSocket // nil: plaintext
	user  *conn      // the conn that uses the server connection; nil: it is idle in the pool
	key   poolKey    // the key under which the pool keeps the connection
	flags flags      // the socketFlags from the server half of the last conn that used the socket
	epoch uint32     // the service's dialEpoch when the connection's first request was prepared
	limit int        // the server's hard limit when the connection was made
	login bool       // the connection has carried NTLM or Negotiate authentication

	isUnix  bool // the server is on a Unix socket
	proxied bool // the request before the latest park came from a trusted peer

	http2  *http2.Client // nil: the connection carries HTTP/1
	broken bool          // the whole HTTP/2 connection has failed, rather than one stream
	sent   int           // bytes of HTTP/2 frames sent since the current request began
}

const socketFlags = readUntilEAGAIN | noDelay | noSplice | speaksHTTP2 | receiveFrozen | unsentTight

// watchServer adds the socket of a new connection to c's server to epoll.
func (l *loop) watchServer(c *conn) sock.Errno {
	serverHalf := &c.half[serverSide]
	if !c.half[clientSide].is(speaksHTTP) {
		return l.watch(c, serverSide)
	}
	h := l.http.at(c.index)
	if h.stream != nil {
		h.stream.noteServer(c.server)
		serverHalf.flags |= noSplice
	} else if !h.Borrows() {
		return l.watch(c, serverSide)
	}
	s := &serverConn{
		fd:     serverHalf.fd,
		user:   c,
		isUnix: c.server.Path() != "",
		epoch:  h.epoch,
		limit:  c.frontend.backend.HardLimit(c.server),
	}
	if err := l.watchServerConn(s); err != 0 {
		return err
	}
	h.server = s
	if h.stream != nil && h.stream.IsGRPC() {
		s.http2 = http2.NewClient(c.frontend.hasServerTLS())
		s.http2.Next()
		serverHalf.flags |= speaksHTTP2 | readUntilEAGAIN | noDelay
		sock.SetNoDelay(s.fd, true)
	}
	return 0
}

// watchServerConn gives s an id in this loop, and watches it.
func (l *loop) watchServerConn(s *serverConn) sock.Errno {
	// After the ids wrap around, some may still be in use.
	for l.lastServerID++; l.serverConns[l.lastServerID] != nil; {
		l.lastServerID++
	}
	s.id = l.lastServerID
	err := l.poller.Add(s.fd, sock.Changes, sock.Token{Owner: serverConnEvent, ID: s.id})
	if err == 0 {
		l.serverConns[s.id] = s
	}
	return err
}

// read reads from the socket, through TLS if the connection uses it. See tlsSocket.recv for
// untilEAGAIN.
func (s *serverConn) read(b []byte, untilEAGAIN bool) (int, sock.Errno) {
	if s.tls != nil {
		return s.tls.recv(b, untilEAGAIN)
	}
	return sock.Recv(s.fd, b)
}

func (s *serverConn) write(b []byte) (int, sock.Errno) {
	if s.tls != nil {
		return s.tls.send(b)
	}
	return sock.Send(s.fd, b)
}

// closeServerHalf closes the connection to c's server.
func (l *loop) closeServerHalf(c *conn) {
	if c.half[clientSide].is(speaksHTTP) {
		if h := l.http.at(c.index); h.server != nil {
			delete(l.serverConns, h.server.id)
			h.server = nil
		}
	}
	if serverHalf := &c.half[serverSide]; serverHalf.fd >= 0 {
		l.closeHalf(serverHalf)
	}
}

// adoptServerConn makes the server's socket belong to c alone: it drops the serverConn, and has the
// poller report events for c directly.
func (l *loop) adoptServerConn(c *conn, h *httpState) {
	delete(l.serverConns, h.server.id)
	h.server = nil
	serverHalf := &c.half[serverSide]
	if l.poller.Modify(serverHalf.fd, c.token(serverSide)) != 0 {
		serverHalf.flags |= readEnded | readFailed | writeFailed
	}
}

// park moves the connection to c's server into the pool, together with its reservation at the server.
// It reports whether it did.
func (l *loop) park(c *conn, h *httpState) bool {
	s, serverHalf := h.server, &c.half[serverSide]
	key, pooled := h.poolKey(c.frontend, c.server)
	if s == nil ||
		!pooled ||
		!h.Reusable() ||
		serverHalf.is(peerEnded|readEnded|readable) ||
		c.half[clientSide].is(endForwarded) ||
		!s.isReusable() {
		return false
	}
	if l.isWithheld(c) { // the socket may still have the priority that sock.Withhold sets
		return false
	}
	s.login = s.login || h.HasLogin()
	// The server would take an unread body for the next request. HTTP/2 is exempt because it frames the
	// body. An NTLM or Negotiate login is exempt because it has to continue on the connection where it
	// began.
	if h.MayHaveLeftBody() && s.http2 == nil && !s.login {
		return false
	}
	// A trusted peer's next request may be another client's, and only http_reuse promises that a
	// server reads each body that it accepts.
	if h.isProxied() && h.RequestBodyBytes() > 0 && s.http2 == nil && !c.frontend.settings.Load().HTTP.Reuse {
		return false
	}
	s.user, s.flags, s.proxied, h.server = nil, serverHalf.flags&socketFlags, h.isProxied(), nil
	serverHalf.fd = -1
	serverHalf.tls = nil
	serverHalf.gen++
	l.idleServers.put(key, idleConn{s, c.server, c.selection, l.now}, l.stateTime)
	return true
}

func (s *serverConn) isReusable() bool { return s.http2 == nil || s.http2.Reusable() }

// isSilent reports whether an idle connection is still usable. With HTTP/1 it must be open and have no
// input.
func (s *serverConn) isSilent() bool {
	if s.http2 != nil {
		return s.isReusable()
	}
	var b [1]byte
	_, err := s.read(b[:], true)
	return err == syscall.EAGAIN
}

// closeIdle closes a connection that the pool has dropped.
func (l *loop) closeIdle(s *serverConn) {
	delete(l.serverConns, s.id)
	if s.tls != nil {
		s.tls.sendCloseNotify()
	}
	sock.Close(s.fd)
}

// needsNewConn reports whether the request must go over a new server connection. A server may close an
// idle connection just as the request is sent, and then pen or the client must repeat the request. pen
// repeats only some requests, and only once; a client does so only on a connection that it has used
// before. gRPC calls may use an idle connection, since a gRPC server names the calls that it has
// missed.
//
// A request that may open a tunnel never uses an idle connection, where the late surplus of an earlier
// response could pass for the server's consent.
func (h *httpState) needsNewConn() bool {
	return h.repeated ||
		h.Request().MaySwitch() ||
		(!h.restarted && !h.CanRepeat() && (h.stream == nil || !h.stream.IsGRPC()))
}

// takeIdle takes a connection from the pool, if the request may use one.
func (l *loop) takeIdle(h *httpState, key poolKey) (idleConn, bool) {
	if h.needsNewConn() {
		return idleConn{}, false
	}
	return l.idleServers.take(key, &h.httpExchange, l.stateTime)
}

// reuseOwn sends the request of a stream over an idle connection of its client, and reports whether
// there was one.
func (l *loop) reuseOwn(c *conn, h *httpState, out []byte) bool {
	key, _ := h.poolKey(c.frontend, nil)
	if key.owner == nil {
		return false
	}
	idle, ok := l.takeIdle(h, key)
	if ok {
		c.server = idle.server
		c.selection = idle.selection
		c.half[clientSide].pending = l.pool.store(out)
		l.attachIdle(c, h, idle.conn)
	}
	return ok
}

// reuseShared sends the buffered request over an idle connection to v, which was selected for it. It
// reports whether there was one.
func (l *loop) reuseShared(c *conn, v *backend.Server) bool {
	f, h := c.frontend, l.http.at(c.index)
	key, pooled := h.poolKey(f, v)
	if !pooled || key.owner != nil {
		return false
	}
	idle, ok := l.takeIdle(h, key)
	if ok {
		f.backend.Reusing(&c.selection, v, c.client, l.stateTime)
		l.attachIdle(c, h, idle.conn)
	}
	return ok
}

func (l *loop) attachIdle(c *conn, h *httpState, s *serverConn) {
	serverHalf := &c.half[serverSide]
	serverHalf.fd, serverHalf.tls, serverHalf.flags = s.fd, s.tls, s.flags|written
	s.user, h.server, h.reused = c, s, true
	if h.stream != nil {
		h.stream.noteServer(c.server)
		serverHalf.flags |= noSplice
	} else {
		serverHalf.flags &^= noSplice
	}
	if s.http2 != nil {
		s.http2.Next()
	} else {
		h.Inherit()
	}
	request := c.half[clientSide].pending.data()
	if h.mayRepeat() {
		h.repeat = l.pool.store(request)
	}
	h.handed = len(request)
	s.sent = 0
	h.ackOverdue = false
	if c.server.Path() == "" {
		h.ackDue = l.tick + ticks(backend.ConnectTimeout(c.frontend.settings.Load()))
	}
	l.open(c)
}

// handleServerConnEvent deals with what epoll reports of a serverConn.
func (l *loop) handleServerConnEvent(s *serverConn, events sock.Events) {
	switch c := s.user; {
	case s.http2 == nil || (c != nil && !c.isPastConnect()):
		l.passServerEvent(s, events)
	// The event reports input on a TCP socket, but no EOF or error. One short read drains such a
	// socket, so the read can join a batch.
	case c != nil && events&^sock.Writable == sock.Readable && !s.isUnix:
		l.serverReads = append(l.serverReads, serverRead{id: s.id})
	default:
		l.exchangeFrames(s)
		l.passServerEvent(s, sock.Readable|sock.Writable)
	}
}

// passServerEvent reports the events of a socket, or of its HTTP/2 stream, to its user or to the pool.
func (l *loop) passServerEvent(s *serverConn, events sock.Events) {
	switch c := s.user; {
	case c != nil:
		l.handleEvent(c, serverSide, events)
	case events != sock.Writable && !s.isSilent():
		l.idleServers.remove(s.key, s)
	}
}

// sweepIdleServers sweeps the pool of idle server connections, at most once per poolSweepEvery.
func (l *loop) sweepIdleServers() {
	if l.now.Sub(l.sweptAt) >= poolSweepEvery {
		l.sweptAt = l.now
		l.idleServers.sweep(l.now, l.stateTime)
	}
}
