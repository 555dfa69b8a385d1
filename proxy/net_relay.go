package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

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
	passedOn    bool // the client is another netConn's or a loop's by now, see moveTo and detachSocket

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

// selectServer makes the first choice, and connects. It reports whether a server has accepted.
func (c *netConn) selectServer(ctx context.Context) bool {
	c.selection = c.frontend.startSelection(c.client, c.accessInfo.port, c.engine.opts.Clock.At(time.Now()))
	tg, ok := c.nextServer(ctx)
	return c.connect(ctx, tg, ok)
}

// connect goes through the servers until one answers. It reports whether one did.
func (c *netConn) connect(ctx context.Context, tg target, ok bool) bool {
	f, clock := c.frontend, c.engine.opts.Clock
	for ; ok; tg, ok = c.nextServer(ctx) {
		c.setServer(tg.server)
		f.connecting(&c.selection, tg.server, c.client, clock.At(time.Now()))
		conn, err := c.dialSelected(ctx, tg.server)
		now := clock.At(time.Now())
		if err == nil && c.setConnected(conn) {
			if c.datagrams {
				f.flowPlaced(tg.server) // nobody has answered yet
			} else {
				f.connected(tg.server, now)
			}
			c.accessInfo.connected = c.accessInfo.elapsed(time.Now())
			c.engine.connFreed(f)
			c.touch()
			c.checkIdle()
			return true
		}
		c.setServer(nil)
		switch {
		case ctx.Err() != nil || err == nil:
			f.cancelAttempt(tg.server)
			return false
		case isResourceError(err):
			f.cancelAttempt(tg.server)
			if !c.idler {
				f.noResources.Add(1)
			}
			c.setCause(NoResources)
			return false
		case isPortInUse(err):
			f.noLocalPort(&c.selection, tg.server, plainError(err))
		default:
			f.failed(tg.server, plainError(err), now)
		}
	}
	c.noteNoServer(ctx)
	return false
}

func (c *netConn) setServer(v *server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = v
}

// setConnected notes the connection to the server, unless c was closed meanwhile. The server has
// accepted then, and must not take that for a client who has said all. It reports whether c is
// still open.
func (c *netConn) setConnected(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		resetConn(conn)
		return false
	}
	c.conns[serverSide], c.open = conn, true
	return true
}

// relay moves bytes both ways until both streams have ended.
func (c *netConn) relay() {
	var other sync.WaitGroup
	other.Go(func() { c.pump(clientSide) })
	c.pump(serverSide)
	other.Wait()
}

// pump moves the bytes of one side to the other until its stream ends or the
// other side takes no more. It reads no more than it can write, so a slow reader
// slows its writer down.
func (c *netConn) pump(from int) {
	src, dst := c.conns[from], c.conns[1-from]
	in := newConnReader(src, c.datagrams)
	defer in.release()
	for {
		data, err := in.read()
		if n := len(data); n > 0 || err == nil { // an empty datagram is one, too
			if c.datagrams && from == serverSide && c.read[from].Load() == 0 {
				c.frontend.serverUp(c.server, c.engine.opts.Clock.At(time.Now()))
			}
			c.dumpData(from, data)
			c.read[from].Add(uint64(n))
			last := c.touch()
			if from == clientSide {
				c.reportRequest(data)
			} else {
				c.onServerData(last)
			}
			m, err := writeTo(dst, data)
			if from == serverSide {
				c.sent.Add(uint64(m))
			}
			if err != nil && c.datagrams {
				c.flowFailed(err)
				return
			}
			if err != nil {
				// What that side still has to say, the other pump delivers. It
				// ends, because nobody is there.
				c.markBroken(1 - from)
				return
			}
			c.touch()
		}
		in.release()
		if err != nil {
			c.readStopped(from, err)
			return
		}
	}
}

// countTraffic adds what c has carried to the counters of its server and client.
func (c *netConn) countTraffic() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open {
		return
	}
	client, server, sent := c.read[clientSide].Load(), c.read[serverSide].Load(), c.sent.Load()
	c.server.sent.Add(client - c.counted.client)
	c.server.received.Add(server - c.counted.server)
	if !c.idler {
		c.frontend.countTraffic(&c.selection, c.client, sent-c.counted.sent, client-c.counted.client)
	}
	c.counted.client, c.counted.server, c.counted.sent = client, server, sent
}

// stats returns the figures of c.
func (c *netConn) stats() ConnStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := ConnStats{
		Slot: c.number, DownFD: descriptor(c.raw), UpFD: descriptor(c.rawSide(serverSide)),
		Client: -1, Server: state.None, State: StateConnecting, Idler: c.idler, client: c.client,
		Quiet: max(time.Since(origin)-time.Duration(c.active.Load()), 0),
	}
	if !c.idler {
		sent := int(c.sent.Load()) // first, so that it is never ahead, but for what pen itself has said
		st.PendingDown = max(0, int(c.read[serverSide].Load())-sent)
	}
	if c.server != nil {
		st.Server = c.server.index
	}
	switch {
	case c.open, c.multiplexed:
		st.State = StateConnected
	case c.page:
		st.State = stateDummyPage
	}
	if c.streamEnds[serverSide] != streamOpen {
		st.State |= StateServerClosed
	}
	if c.streamEnds[clientSide] != streamOpen {
		st.State |= StateClientClosed
	}
	return st
}

// descriptor returns the number of a connection's descriptor, or -1.
func descriptor(conn net.Conn) int {
	fd := -1
	if sc, ok := conn.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			_ = raw.Control(func(n uintptr) { fd = int(n) })
		}
	}
	return fd
}
