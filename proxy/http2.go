package proxy

import (
	"context"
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

// countAsSlow counts c among those whose head is awaited, of which the oldest go when they are many.
func (c *netConn) countAsSlow() (over func()) {
	f := c.frontend
	slow := f.readingHead.add(func() {
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	return func() {
		if f.readingHead.remove(slow) {
			f.countFault(http1.FaultCrowd, c.client)
		}
	}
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
			return nil, f.refusalResponse(h.frontend, why)
		}
		if counts != nil {
			context.AfterFunc(h.ctx, func() { counts.uncount(h.client) })
		}
	}
	h.pools[f] = http2.NewUpstream(h.newDialer(f), f.poolSize(), f.hasServerTLS())
	return h.pools[f], nil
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
