package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/wait"
	"pen/state"
)

// netConn is one client's connection.
type netConn struct {
	engine     *netEngine
	frontend   *frontend
	client     netip.Addr       // changed under mu, before there is a selection
	addrs      proxyproto.Addrs // as a header has told them; not known: there was none
	number     int              // number of the connection within its service
	selection  selection
	datagrams  bool
	idler      bool               // has no client
	cancel     context.CancelFunc // ends a connect under way
	raw        net.Conn           // the client's, without TLS
	clientTLS  *tls.Conn          // nil: it talks plain
	accessInfo netAccessInfo

	serverProtocols []string    // offered to a server by ALPN
	pooled          bool        // has a server alone, for the requests of a client of HTTP/2
	lender          wait.Signal // gets back the place of that client, if c has none of its own

	read   [2]atomic.Uint64 // bytes read from each side
	sent   atomic.Uint64    // bytes written to the client
	asked  atomic.Bool      // a request waits that was read before the client was passed on to c
	active atomic.Int64     // when bytes moved last, in nanoseconds since origin

	mu          sync.Mutex // guards the rest
	conns       [2]net.Conn
	server      *server // being connected to or connected; nil: none
	open        bool    // the server has answered
	page        bool    // the client gets the page, see serveDummyPage
	closed      bool
	multiplexed bool // has a client of HTTP/2 alone
	handedOver  bool // the client is another netConn's or a loop's by now, see moveTo and detachSocket

	streamEnds      [2]streamEnd // from each side
	endForwarded    [2]bool      // sides that have seen the end of the other's stream
	readClosed      [2]bool      // sides from which nothing more is read
	flushing        bool         // ends when what is in hand has been delivered
	betweenMessages func() bool  // whether nothing is under way between the two, by what they talk; nil: nobody knows
	unacked         int          // see hasProgress

	counts   *clientCounts // where the client is counted; nil: nowhere
	released bool          // it is not any more
	timer    *time.Timer   // for the next look, see checkIdle
	counted  struct{ client, server, sent uint64 }

	unanswered      bool // the server has been silent for too long
	waitNoted       bool // the client has waited for an answer in vain, see noteWait
	idleHalfClosed  bool // the client's stream has ended, and nothing has moved for long
	inEvictionQueue bool // the engine knows that; guarded by it
}

// origin is what moments are counted from: the wall clock may be set.
var origin = time.Now()

// touch notes that bytes move, and returns when they did before.
func (c *netConn) touch() int64 { return c.active.Swap(int64(time.Since(origin))) }

// startConn takes a client in. The first choice is made at once, so that attempts
// under way are counted before the next client is accepted; with TLS, HTTP and routes it is
// made after the handshake and the first head.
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
	c.selection = f.startSelection(client, port, now)
	tg, ok, mustWait := f.nextServerOrWait(&c.selection, client, now)
	e.work.Go(func() {
		defer c.release()
		if mustWait {
			tg, ok = c.nextServer(ctx)
		}
		if c.connect(ctx, tg, ok) {
			c.relay()
		} else if c.selection.hasWaited() {
			c.reset()
		}
	})
}

// serveInspected serves a client that has to say something before a server is chosen: for whom it comes, hello in
// the sense of TLS, the head of a request. Until then no server hears of it.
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
	case t != nil && c.clientTLS.ConnectionState().NegotiatedProtocol == http2.Protocol:
		c.onFreshStack(func() { c.serveHTTP2(ctx, heads) })
	case t != nil && c.engine.toLoop != nil && c.engine.toLoop(c, heads):
	default:
		c.newHTTPConn(c.frontend, heads.Forwarded).serve(ctx)
	}
}

// handshakeClient takes the PROXY header and makes the handshake of TLS, where there are such. It
// reports whether the client may go on; if not, it is sent away.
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

// onFreshStack serves c to its end on another goroutine: the stack of a handshake stays as deep as it was.
func (c *netConn) onFreshStack(serve func()) {
	c.engine.work.Go(func() {
		defer c.release()
		serve()
	})
}

// serveStream serves a client whose bytes pass unseen.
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
	if next.selection.hasWaited() {
		next.reset()
	}
	next.release()
}
