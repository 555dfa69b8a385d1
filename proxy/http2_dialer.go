package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

const (
	maxPooledConns = 32                    // for a burst of requests, per client and service
	browserConns   = 6                     // as many as a browser makes with HTTP/1
	placePoll      = 50 * time.Millisecond // how often a request polls a full service for a free slot
	// stallTime is how long none of a client's connections may become free before the client gives up
	// on its full server.
	stallTime = time.Second
)

// hasServerLimits reports whether a server of f has a `max`.
func (f *frontend) hasServerLimits() bool {
	return slices.ContainsFunc(f.backend.Spec().Servers, func(v state.Server) bool { return v.Soft > 0 })
}

// http2Dialer connects a client of HTTP/2 to the servers of a service.
type http2Dialer struct {
	client   *http2Client
	service  *frontend
	upstream *http2.Upstream
	// turn holds a token while a connect may start. A new client sends many requests at once, which
	// must not each get a different server, nor all race for a server's last free slot.
	turn     wait.Signal
	open     atomic.Int32
	last     atomic.Pointer[dialOutcome]
	lastSent atomic.Int64 // when an HTTP/1.1 request last got a connection, in nanoseconds since origin

	mu      sync.Mutex        // guards servers
	servers []*backend.Server // to which upstream has connected since it was renewed
}

// dialOutcome is the result of the connects so far; zero before the first.
type dialOutcome struct {
	server  *backend.Server // that accepted last
	refusal *http1.Response // of the last connect, if it failed
	at      time.Time       // of the refusal
}

func (h *http2Client) newDialer(f *frontend) *http2Dialer {
	d, burst := &http2Dialer{client: h, service: f, turn: wait.NewSignal()}, maxPooledConns
	if f.hasServerLimits() {
		burst = browserConns // leave slots for other clients
	}
	d.upstream = http2.NewUpstream(d, burst, f.hasServerTLS())
	d.last.Store(&dialOutcome{})
	d.turn.Send()
	return d
}

// Dial selects a server and connects, as for any client of the service. While it waits, the request
// may take any other connection of the same client that becomes free.
func (d *http2Dialer) Dial(request context.Context, arrived time.Time, grpc bool) (net.Conn, *http1.Response) {
	select {
	case <-d.turn:
	case <-request.Done():
		return nil, serversBusy
	}
	passTurn := sync.OnceFunc(d.turn.Send)
	defer passTurn()
	f, last := d.service, d.last.Load()
	settings := f.settings.Load()
	end := arrived.Add(time.Duration(settings.Queue.Timeout) * time.Millisecond)
	if last.at.After(end) { // otherwise queued requests would each wait out the timeout in turn
		return nil, last.refusal
	}
	if last.server != nil && settings.ClientLimits.ConnMax == 0 && !f.hasServerLimits() {
		passTurn()
	}
	for d.awaitsOwnConn(last.server) && time.Now().Before(end) {
		if !wait.Sleep(request, placePoll) {
			return nil, serversBusy
		}
	}
	conn, why := d.connect(request, end, grpc)
	if conn != nil {
		d.noteConnected(conn.c.server)
		return conn, nil
	}
	refusal := f.refusalResponse(d.client.frontend, why)
	if request.Err() == nil {
		d.last.Store(&dialOutcome{server: last.server, refusal: refusal, at: time.Now()})
	}
	return nil, refusal
}

// awaitsOwnConn reports whether a request had better wait for one of the client's connections than
// ask for a new one: a new one would be refused, or would take the client away from its server, own,
// although its requests there are moving.
func (d *http2Dialer) awaitsOwnConn(own *backend.Server) bool {
	servers, now := d.service.backend, time.Now()
	switch {
	case d.atClientLimit():
		return true
	case own == nil || d.open.Load() == 0:
		return false
	case servers.IsFull(own) && now.Sub(origin)-time.Duration(d.lastSent.Load()) < stallTime:
		return true
	}
	return servers.Spec().Queue.Places == 0 && servers.AllFull(own, d.client.client, d.client.engine.opts.Clock.At(now))
}

// atClientLimit reports whether the client has as many server connections as client_conn_max would
// allow it with HTTP/1.
func (d *http2Dialer) atClientLimit() bool {
	limit := d.service.settings.Load().ClientLimits.ConnMax
	return limit > 0 && int(d.open.Load()) >= limit && d.service.countedClients(d.client.client) != nil
}

func (d *http2Dialer) noteConnected(v *backend.Server) {
	d.last.Store(&dialOutcome{server: v})
	d.lastSent.Store(int64(time.Since(origin)))
	d.mu.Lock()
	defer d.mu.Unlock()
	if !slices.Contains(d.servers, v) {
		d.servers = append(d.servers, v)
	}
}

// leaveServers gives further requests new connections if the client must leave one of its servers.
func (d *http2Dialer) leaveServers() {
	now := d.client.engine.opts.Clock.At(time.Now())
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.ContainsFunc(d.servers, func(v *backend.Server) bool { return d.service.backend.MustLeave(v, d.client.client, now) }) {
		d.servers = nil
		d.last.Store(&dialOutcome{})
		d.upstream.Renew()
	}
}

// connect returns a connection, or why there is none.
func (d *http2Dialer) connect(request context.Context, end time.Time, grpc bool) (*http2ServerConn, Cause) {
	h := d.client
	if counts := d.service.countedClients(h.client); counts != nil && request.Err() == nil && d.atClientLimit() {
		return nil, d.service.overLimit(counts, h.client, ClientConnMax, time.Now())
	}
	if request.Err() != nil || !h.addWork() {
		return nil, ClientLeft
	}
	c := d.awaitAdmission(request, end)
	if c == nil {
		h.work.Done()
		return nil, ServiceFull
	}
	ctx, cancel := context.WithCancel(h.ctx)
	c.cancel, c.leaveIdleServer = cancel, d.leaveServers
	if grpc { // offer both, so that a client cannot make a server's handshake fail
		c.serverProtocols = httpProtocols
	}
	d.open.Add(1)
	release := sync.OnceFunc(func() {
		c.release()
		d.open.Add(-1)
		h.work.Done()
	})
	if !c.engine.add(c, nil) || !c.selectServer(ctx) {
		release()
		return nil, causeOfSelection(&c.selection)
	}
	context.AfterFunc(ctx, release)
	return &http2ServerConn{Conn: c.conns[serverSide], c: c, end: release, ended: ctx.Done(), grpc: grpc}, causeUnset
}

// Sending passes a request head to Hooks.OnRequest.
func (d *http2Dialer) Sending(conn net.Conn, head []byte) {
	if server, ok := conn.(*http2ServerConn); ok {
		if !server.grpc {
			d.lastSent.Store(int64(time.Since(origin)))
		}
		server.c.reportRequest(head)
	}
}

// addWork counts a connection to a server, unless the client has gone. It reports whether it did.
func (h *http2Client) addWork() bool {
	h.poolsMu.Lock()
	defer h.poolsMu.Unlock()
	if h.ctx.Err() != nil {
		return false
	}
	h.work.Add(1)
	return true
}

// awaitAdmission returns a netConn that holds a connection slot of the service. It returns nil if
// none became free before end, or the request was canceled.
func (d *http2Dialer) awaitAdmission(request context.Context, end time.Time) *netConn {
	h, f := d.client, d.service
	var own wait.Signal
	if f == h.frontend {
		own = h.ownPlace
	}
	for first := true; first || time.Now().Before(end); first = false {
		select {
		case <-own:
			return h.pooledConn(f, h.number, own)
		default:
		}
		if h.engine.admit(f) == shortOfNothing {
			number, _ := f.connNumbers.acquire()
			return h.pooledConn(f, number, nil)
		}
		if first {
			f.requestEviction()
		}
		if !wait.Sleep(request, placePoll) {
			return nil
		}
	}
	f.reject(ServiceFull, h.client)
	return nil
}

func (h *http2Client) pooledConn(f *frontend, number int, lender wait.Signal) *netConn {
	c := h.sibling(f)
	c.pooled, c.number, c.admissionOwner = true, number, lender
	if f.sendsProxyHeader() {
		c.addrs = h.clientAddrs()
	}
	return c
}

// IsStale reports whether the server has closed a connection that Dial has returned.
func (d *http2Dialer) IsStale(conn net.Conn) bool {
	s := conn.(*http2ServerConn)
	stale := rawconn.PeerEnded(withoutTLS(s.Conn))
	if stale {
		s.c.setCause(ServerClosed)
	}
	return stale
}

// http2ServerConn wraps a server connection for package http2, and counts its traffic.
type http2ServerConn struct {
	net.Conn
	end   func()
	ended <-chan struct{}
	grpc  bool
	reset atomic.Bool // a write consumed the ECONNRESET, which reads will not see
	c     *netConn
}

func (s *http2ServerConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	switch {
	case n > 0:
		s.c.dumpData(serverSide, b[:n])
		s.c.read[serverSide].Add(uint64(n))
		s.c.sent.Add(uint64(n))
		s.c.onServerData(s.c.touch())
	case s.reset.Load():
		s.c.setCause(ServerReset)
		err = syscall.ECONNRESET
	case errors.Is(err, io.EOF):
		s.c.setCause(ServerClosed)
	case !errors.Is(err, net.ErrClosed):
		s.c.setCause(ServerReset)
	}
	return n, err
}

func (s *http2ServerConn) Write(b []byte) (int, error) {
	s.c.dumpData(clientSide, b)
	s.c.read[clientSide].Add(uint64(len(b)))
	s.c.touch()
	n, err := writeTo(s.Conn, b)
	if err != nil && !s.grpc {
		// A server that rejects an upload responds and closes, and net/http would drop the response
		// on this write error. So wait until its reader reaches the end too, and closes.
		s.reset.Store(errors.Is(err, syscall.ECONNRESET))
		<-s.ended
	}
	return n, err
}

func (s *http2ServerConn) Close() error {
	s.end() // synchronously: the next connection may need the slot
	return nil
}
