package proxy

import (
	"context"
	"net"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/http2"
	"pen/state"
)

// An HTTP/2 client has concurrent requests for several servers. So its connection stays at the
// entry service, as a netConn without a server. Each connection to a server is a netConn without a
// client, and belongs to the service that the request is routed to.

// http2Client is a client's connection that speaks HTTP/2.
type http2Client struct {
	*netConn
	ctx  context.Context // canceled when the connection ends
	from requester
	// ownPlace holds a token while the client's connection slot is free to be lent to a server
	// connection of the entry. Without lending, a service filled with clients could serve none.
	ownPlace wait.Signal

	poolsMu sync.Mutex
	pools   map[*frontend]*http2Dialer
	work    sync.WaitGroup // connections to servers; added to under poolsMu, until ctx ends
}

// serveHTTP2 returns when the client's connection and all its server connections have ended.
func (c *netConn) serveHTTP2(ctx context.Context, settings *state.HTTP) {
	h := &http2Client{netConn: c, ctx: ctx, from: c.requester(c.frontend), ownPlace: wait.NewSignal(), pools: map[*frontend]*http2Dialer{}}
	h.ownPlace.Send()
	srv := &http2.Server{
		Rewriter: http1.Rewriter{Mode: settings.Forwarded, Client: c.client, Secure: true},
		Dispatch: h.dispatch,
		HeadTime: c.engine.headTime,
		OnBegin:  c.countAsSlow(),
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

// countAsSlow adds c to the clients whose request head is pending, see slowClients. Calling over
// removes it.
func (c *netConn) countAsSlow() (over func()) {
	f := c.frontend
	slow := f.readingHead.add(func() {
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	return func() {
		if f.readingHead.remove(slow) {
			f.countFault(http1.FaultTooManySlow, c.client)
		}
	}
}

// dispatch returns the connection pool for a request, or a response to send instead.
func (h *http2Client) dispatch(ctx context.Context, head []byte) (*http2.Upstream, *http1.Response) {
	d := h.frontend.dispatch(h.from, head)
	f := d.service
	if f == nil {
		return nil, h.ownResponse(ctx, h.frontend, d)
	}
	dialer, refusal := h.dialerFor(f)
	if refusal != nil {
		return nil, refusal
	}
	dialer.leaveServers()
	return dialer.upstream, nil
}

// dialerFor returns the client's dialer for a service, or a refusal. A client counts once towards a
// service's per-client limits, from its first request there, however many requests it has in
// flight.
func (h *http2Client) dialerFor(f *frontend) (*http2Dialer, *http1.Response) {
	h.poolsMu.Lock()
	defer h.poolsMu.Unlock()
	if pool := h.pools[f]; pool != nil {
		return pool, nil
	}
	if f != h.frontend {
		f.accepted.Add(1)
		counts, why := f.admitClient(h.client, time.Now())
		if why != causeUnset {
			return nil, f.refusalResponse(h.frontend, why)
		}
		if counts != nil {
			context.AfterFunc(h.ctx, func() { counts.uncount(h.client) })
		}
	}
	h.pools[f] = h.newDialer(f)
	return h.pools[f], nil
}

// http2ClientConn wraps the client's connection for package http2, and counts its traffic.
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

// Close sends close_notify, with a deadline in case the client does not read.
func (s http2ClientConn) Close() error {
	_ = s.c.raw.SetWriteDeadline(time.Now().Add(lastResponseTimeout))
	return s.Conn.Close()
}
