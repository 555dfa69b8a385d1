package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/certs"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// netConn is one client's connection in the goroutine engine.
type netConn struct {
	engine     *netEngine
	frontend   *frontend
	client     netip.Addr       // changed under mu, before there is a selection
	addrs      proxyproto.Addrs // from the PROXY header; not Known if there was none
	number     int              // number of the connection within its service
	selection  backend.Selection
	datagrams  bool
	idler      bool               // a connection to a server without a client, see idlers.go
	cancel     context.CancelFunc // ends a connect under way
	raw        net.Conn           // the client's, without TLS
	clientTLS  *tls.Conn          // nil: plaintext
	accessInfo netAccessInfo

	serverProtocols   []string              // offered to a server by ALPN
	isStream          bool                  // its client is a stream of an HTTP/2 client
	multiplexesServer bool                  // its server speaks HTTP/2
	onSelected        func(*backend.Server) // is called before a connect, and with nil before a wait; may be nil

	read           [2]atomic.Uint64 // bytes read from each side
	sent           atomic.Uint64    // bytes written to the client
	requestPending atomic.Bool      // a pending request was read before c took the client over
	active         atomic.Int64     // when bytes moved last, in nanoseconds since origin

	mu         sync.Mutex // guards the rest
	conns      [2]net.Conn
	server     *backend.Server // being connected to or connected; nil: none
	open       bool            // the connect has succeeded
	page       bool            // the client gets the dummy page, see serveDummyPage
	closed     bool
	session    *netSession // of an HTTP/2 client; c then has no server
	serverless bool        // an HTTP/1 client between two requests, without a server
	handedOver bool        // another netConn or a loop has the client, see moveTo and detachSocket
	passedOn   bool        // that netConn has c's connection slot too, or the slot is a stream's
	serverLeft bool        // c no longer counts against its server, see dropServer

	leaveIdleServer func() // closes the server's side if no request is in progress; nil: not HTTP

	streamEnds      [2]streamEnd // from each side
	endForwarded    [2]bool      // sides that have seen the end of the other's stream
	readClosed      [2]bool      // sides from which nothing more is read
	flushing        bool         // ends once the buffered data is delivered
	betweenMessages func() bool  // reports whether no request is in progress; nil: unknown
	unacked         int          // see hasProgress

	counts   *clientCounts // where the client is counted; nil: nowhere
	released bool          // the client is no longer counted
	timer    *time.Timer   // runs checkIdle
	counted  struct{ client, server, sent uint64 }

	unanswered      bool // the server has been silent for too long
	waitNoted       bool // the unanswered wait was reported, see RecordResponseTimeout
	idleHalfClosed  bool // the client has half-closed, and c is idle for long
	inEvictionQueue bool // guarded by netEvictor.mu
}

// origin is the base of monotonic timestamps, since the wall clock may be stepped.
var origin = time.Now()

// touch records activity now, and returns the time of the previous activity.
func (c *netConn) touch() int64 { return c.active.Swap(int64(time.Since(origin))) }

// startConn starts serving an admitted client. The first server is selected synchronously, so that
// the attempt counts against pending_max before the next accept. With TLS, HTTP or routes it is
// selected after the handshake and the first head.
func (e *netEngine) startConn(ctx context.Context, f *frontend, conn net.Conn, counts *clientCounts) {
	allocGCBallast()
	f.accepted.Add(1)
	number, _ := f.connNumbers.acquire()
	client, port := peerOf(conn)
	ctx, cancel := context.WithCancel(ctx)
	c := &netConn{engine: e, frontend: f, client: client, number: number, cancel: cancel, raw: conn, counts: counts}
	c.conns[clientSide] = conn
	c.accessInfo.accessInfo = accessInfo{start: time.Now(), port: port, protocol: f.settings.Load().Protocol}
	c.accessInfo.enabled = e.hooks.Load().OnClose != nil
	if peer, ok := conn.(*udpPeer); ok {
		peer.conn, c.datagrams = c, true
		c.touch()
	}
	if tcp, ok := conn.(*net.TCPConn); ok && !f.settings.Load().NoDelay {
		_ = tcp.SetNoDelay(false)
	}
	if !e.add(c, nil) {
		c.setCause(NodeStandsBy)
		c.reset()
	}
	t, heads := f.tls.Load(), httpSettings(f.settings.Load())
	if t != nil || heads != nil || f.expectsProxyHeader(client) || f.router.Load() != nil && !c.datagrams {
		e.work.Go(func() { c.serveInspected(ctx, t, heads) })
		return
	}
	if !c.datagrams && f.settings.Load().Dummy {
		e.work.Go(func() {
			defer c.release()
			c.serveDummyPage()
		})
		return
	}
	now := e.opts.Clock.At(time.Now())
	c.selection = f.backend.Select(client, port, now)
	v, mustWait := f.backend.Next(&c.selection, client, now)
	e.work.Go(func() {
		defer c.release()
		if mustWait {
			v = c.nextServer(ctx)
		}
		if c.connect(ctx, v) {
			c.relay()
		} else if c.selection.RefusedByQueue() {
			c.reset()
		}
	})
}

// serveInspected serves a client that must send something before a server is selected: a PROXY
// header, a TLS ClientHello or a request head. No server is contacted until then.
func (c *netConn) serveInspected(ctx context.Context, t *certs.Store, heads *state.HTTP) {
	if !c.handshakeClient(t) {
		c.release()
		return
	}
	switch {
	case c.frontend.settings.Load().Dummy:
		c.serveDummyPage()
		c.release()
	case heads == nil:
		c.serveStream(ctx)
	case t != nil && c.engine.toLoop != nil && c.engine.toLoop(c, heads):
	case c.choseHTTP2():
		c.onFreshStack(func() { c.serveHTTP2(ctx, c.requester(c.frontend), heads.Forwarded, nil) })
	default:
		c.newHTTPConn(c.requester(c.frontend), heads.Forwarded).serve(ctx)
	}
}

// choseHTTP2 reports whether the TLS handshake has agreed on HTTP/2.
func (c *netConn) choseHTTP2() bool {
	return c.clientTLS != nil && c.clientTLS.ConnectionState().NegotiatedProtocol == http2.Protocol
}

// handshakeClient reads the PROXY header and makes the TLS handshake, where these are configured.
// It reports whether the client may continue.
func (c *netConn) handshakeClient(t *certs.Store) bool {
	if !c.readProxyHeader() || c.addrs.Known() && !c.admitNamedClient() {
		return false
	}
	if why, refused := c.frontend.refusesAtAccept(c.client); refused {
		c.setCause(why)
		return false
	}
	return t == nil || c.terminateTLS(t)
}

// onFreshStack runs serve on a new goroutine and then releases c. That frees the large stack that
// the handshake has grown.
func (c *netConn) onFreshStack(serve func()) {
	c.engine.work.Go(func() {
		defer c.release()
		serve()
	})
}

// serveStream serves a client whose data is relayed unparsed.
func (c *netConn) serveStream(ctx context.Context) {
	next, why := c.routeStream()
	if why != causeUnset {
		c.setCause(why)
		c.reset()
		c.release()
		return
	}
	if next.clientTLS != nil {
		if protocol := next.clientTLS.ConnectionState().NegotiatedProtocol; protocol != "" {
			next.serverProtocols = []string{protocol}
		}
	}
	if next.selectServer(ctx) {
		next.onFreshStack(next.relay)
		return
	}
	if next.selection.RefusedByQueue() {
		next.reset()
	}
	next.release()
}
