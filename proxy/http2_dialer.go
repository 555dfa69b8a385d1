package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/rawconn"
)

const (
	maxPooledConns = 32                    // per client and service
	browserConns   = 6                     // as many as a browser makes with HTTP/1
	placePoll      = 50 * time.Millisecond // how often a request polls a full service for a free slot
)

// poolSize returns how many connections one client may have to f's servers. If servers have
// connection limits it is smaller, so that a client does not fill its own server and spill over to
// another.
func (f *frontend) poolSize() int {
	sv, n := f.backend.Spec(), maxPooledConns
	for i := range sv.Servers {
		if limit := sv.Servers[i].Soft; limit > 0 {
			n = min(n, limit, browserConns)
		}
	}
	if limit := sv.ClientLimits.ConnMax; limit > 0 {
		n = min(n, limit)
	}
	return n
}

// http2Dialer connects a client of HTTP/2 to the servers of a service.
type http2Dialer struct {
	client  *http2Client
	service *frontend
	// turn holds a token while a connect may start. A new client sends many requests at once, which
	// must not each get a different server, nor all race for a server's last free slot.
	turn wait.Signal
	open atomic.Int32
	last atomic.Pointer[dialOutcome]
}

// dialOutcome is the result of the last connect: a server, a refusal, or zero before the first.
type dialOutcome struct {
	server  *backend.Server
	refusal *http1.Response
	at      time.Time // of the refusal
}

func (h *http2Client) newDialer(f *frontend) *http2Dialer {
	d := &http2Dialer{client: h, service: f, turn: wait.NewSignal()}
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
	end := arrived.Add(time.Duration(f.settings.Load().Queue.Timeout) * time.Millisecond)
	if last.at.After(end) { // otherwise queued requests would each wait out the timeout in turn
		return nil, last.refusal
	}
	if last.server != nil && f.poolSize() == maxPooledConns {
		passTurn()
	}
	for last.server != nil && d.open.Load() > 0 && d.serversFull(last.server) && time.Now().Before(end) {
		if !wait.Sleep(request, placePoll) {
			return nil, serversBusy
		}
	}
	conn, why := d.connect(request, end, grpc)
	if conn != nil {
		d.last.Store(&dialOutcome{server: conn.c.server})
		return conn, nil
	}
	refusal := f.refusalResponse(d.client.frontend, why)
	if request.Err() == nil {
		d.last.Store(&dialOutcome{refusal: refusal, at: time.Now()})
	}
	return nil, refusal
}

// serversFull reports whether all eligible servers are at their connection limit, for a client with
// affinity to own.
func (d *http2Dialer) serversFull(own *backend.Server) bool {
	return d.service.backend.AllFull(own, d.client.client, d.client.engine.opts.Clock.At(time.Now()))
}

// connect returns a connection, or why there is none.
func (d *http2Dialer) connect(request context.Context, end time.Time, grpc bool) (*http2ServerConn, Cause) {
	h := d.client
	if request.Err() != nil || !h.addWork() {
		return nil, ClientLeft
	}
	c := d.awaitAdmission(request, end)
	if c == nil {
		h.work.Done()
		return nil, ServiceFull
	}
	ctx, cancel := context.WithCancel(h.ctx)
	c.cancel = cancel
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
func (*http2Dialer) Sending(conn net.Conn, head []byte) {
	if server, ok := conn.(*http2ServerConn); ok {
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
