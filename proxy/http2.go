package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/wait"
	"pen/state"
)

// A client of HTTP/2 has requests for several servers at once. So it stays at its entry, in a netConn without a
// server, and each connection to a server is a netConn without a client, of the service that the request is for.

const (
	maxPooledConns = 32                    // of one client to the servers of one service
	browserConns   = 6                     // as many as a browser makes with HTTP/1
	placePoll      = 50 * time.Millisecond // how often a request looks whether a full service has a place
)

// http2Client is a client's connection that speaks HTTP/2.
type http2Client struct {
	*netConn
	ctx  context.Context // ends with it
	from requester
	// ownPlace has something while the client's place is not lent to a connection to a server of the entry.
	// Without that a service that is full of clients would serve none of them.
	ownPlace wait.Signal

	poolsMu sync.Mutex
	pools   map[*frontend]*http2.Upstream
	work    sync.WaitGroup // connections to servers; added to under poolsMu, until ctx ends
}

// serveHTTP2 returns when the client has gone, and its connections to servers with it.
func (c *netConn) serveHTTP2(ctx context.Context, settings *state.HTTP) {
	h := &http2Client{netConn: c, ctx: ctx, from: c.requester(c.frontend), ownPlace: wait.NewSignal(), pools: map[*frontend]*http2.Upstream{}}
	h.ownPlace.Send()
	srv := &http2.Server{
		Rewriter: http1.Rewriter{Mode: settings.Forwarded, Client: c.client, Secure: true},
		Dispatch: h.dispatch,
		OnFault:  func(fault http1.Fault) { c.frontend.countFault(fault, c.client) },
	}
	c.mu.Lock()
	c.multiplexed, c.betweenMessages = true, srv.Idle
	c.mu.Unlock()
	c.touch()
	c.checkIdle()
	srv.Serve(c.engine.draining, http2ClientConn{c.clientTLS, c})
	h.poolsMu.Lock()
	c.cancel()
	h.poolsMu.Unlock()
	h.work.Wait()
}

// dispatch finds the connections for a request. For the limits of a service the client counts once, from its first
// request there, however many it sends at a time.
func (h *http2Client) dispatch(ctx context.Context, head []byte) (*http2.Upstream, *http1.Response) {
	d := h.frontend.dispatch(h.from, head)
	f := d.service
	if f == nil {
		return nil, h.ownResponse(ctx, h.frontend, d)
	}
	h.poolsMu.Lock()
	defer h.poolsMu.Unlock()
	if pool := h.pools[f]; pool != nil {
		return pool, nil
	}
	if f != h.frontend {
		f.accepted.Add(1)
		counts, why := f.admitClient(h.client, time.Now())
		if why != causeUnset {
			return nil, f.refusalResponse(why)
		}
		if counts != nil {
			context.AfterFunc(h.ctx, func() { counts.uncount(h.client) })
		}
	}
	h.pools[f] = http2.NewUpstream(&http2Dialer{client: h, service: f}, f.poolSize(), f.hasServerTLS())
	return h.pools[f], nil
}

// poolSize is how many connections a client may have to the servers of f. Where they have limits, one client
// must not fill its own and be sent to another.
func (f *frontend) poolSize() int {
	cfg, n := f.config.Load(), maxPooledConns
	for i := range cfg.slots {
		if limit := cfg.slots[i].soft; limit > 0 {
			n = min(n, limit, browserConns)
		}
	}
	if limit := cfg.ClientLimits.ConnMax; limit > 0 {
		n = min(n, limit)
	}
	return n
}

// http2Dialer connects a client of HTTP/2 to the servers of a service.
type http2Dialer struct {
	client  *http2Client
	service *frontend
	// first is the first connect, for which the others wait: a new client sends many requests at
	// once, and they must not get a server each.
	first sync.Once
}

// Dial connects as for any client of the service.
func (d *http2Dialer) Dial(request context.Context, grpc bool) (net.Conn, *http1.Response) {
	h, f := d.client, d.service
	if !h.addWork() {
		return nil, serversAway
	}
	c := d.takePlace(request)
	if c == nil {
		h.work.Done()
		return nil, f.refusalResponse(ServiceFull)
	}
	ctx, cancel := context.WithCancel(h.ctx)
	c.cancel = cancel
	if grpc { // with both, no client can have a server fail the handshake
		c.serverProtocols = httpProtocols
	}
	end := sync.OnceFunc(func() {
		c.release()
		h.work.Done()
	})
	if !c.engine.add(c, nil) || !d.connect(ctx, c) {
		end()
		return nil, f.refusalResponse(c.selection.cause())
	}
	context.AfterFunc(ctx, end)
	return &http2ServerConn{c.conns[serverSide], end, c}, nil
}

func (d *http2Dialer) connect(ctx context.Context, c *netConn) bool {
	connect := sync.OnceValue(func() bool { return c.selectServer(ctx) })
	d.first.Do(func() { connect() })
	return connect()
}

// Sending tells who wants to know of requests.
func (*http2Dialer) Sending(conn net.Conn, head []byte) {
	if server, ok := conn.(*http2ServerConn); ok {
		server.c.reportRequest(head)
	}
}

// addWork counts a connection to a server, unless the client has gone.
func (h *http2Client) addWork() bool {
	h.poolsMu.Lock()
	defer h.poolsMu.Unlock()
	if h.ctx.Err() != nil {
		return false
	}
	h.work.Add(1)
	return true
}

// takePlace returns a connection that has a place of the service; nil: none was free within queue_timeout, or
// the request is over. Meanwhile that gets any other connection of its client that becomes free.
func (d *http2Dialer) takePlace(request context.Context) *netConn {
	h, f := d.client, d.service
	var own wait.Signal
	if f == h.frontend {
		own = h.ownPlace
	}
	end := time.Now().Add(time.Duration(f.settings.Load().Queue.Timeout) * time.Millisecond)
	for first := true; time.Now().Before(end); first = false {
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
			f.wantPlace()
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
	c.pooled, c.number, c.lender = true, number, lender
	if f.sendsProxyHeader() {
		c.addrs = h.clientAddrs()
	}
	return c
}

// http2ClientConn is the client's side as package http2 gets it. It counts what passes.
type http2ClientConn struct {
	net.Conn
	c *netConn
}

func (s http2ClientConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.c.read[clientSide].Add(uint64(n))
	s.c.touch()
	return n, err
}

func (s http2ClientConn) Write(b []byte) (int, error) {
	n, err := writeTo(s.Conn, b)
	s.c.sent.Add(uint64(n))
	s.c.touch()
	return n, err
}

// Close gives notice, if the client takes it.
func (s http2ClientConn) Close() error {
	_ = s.c.raw.SetWriteDeadline(time.Now().Add(lastResponseTimeout))
	return s.Conn.Close()
}

// http2ServerConn is a server's side likewise.
type http2ServerConn struct {
	net.Conn
	end func()
	c   *netConn
}

func (s *http2ServerConn) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	switch {
	case n > 0:
		s.c.dumpData(serverSide, b[:n])
		s.c.read[serverSide].Add(uint64(n))
		s.c.sent.Add(uint64(n))
		s.c.onServerData(s.c.touch())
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
	return writeTo(s.Conn, b)
}

func (s *http2ServerConn) Close() error {
	s.end() // at once: the next connection may need the place
	return nil
}
