package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/moves"
	"pen/cluster/internal/transport"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

const (
	reportInterval = 500 * time.Millisecond
	reportLifetime = 3 * reportInterval // a node is presumed dead after that long without a report
	maxPolls       = 16
	// minRedial is the first pause before a peer is dialled again. It is short because a dying process
	// may close its connections before its listening port, and only a refused connect shows that it is
	// gone.
	minRedial = 2 * time.Millisecond
)

// peerConns keeps one connection open to each peer, so that a request costs one round trip and a
// broken connection is noticed at once.
type peerConns struct {
	streams      transport.Streams
	elector      *election.Elector
	log          *slog.Logger
	peers        func() []netip.AddrPort                             // the addresses to connect to, excluding this node
	report       func() nodeReport                                   // builds this node's report
	onReport     func(h transport.Hello, n nodeReport) (counts bool) // handles a peer's report, see reply.Counts
	onForwarded  func(ctx context.Context, s transport.Stream, m message, body []byte)
	onQuery      func(ctx context.Context, s transport.Stream, q query)
	abstain      func(to ID) time.Duration                    // decides reply.Abstains for the sender of a report
	checkSync    func(context.Context) bool                   // answers message.Sync, see storage.Store.CheckSync
	onRemoved    func(removal)                                // called when this node was removed
	unreplicated *unreplicatedClients                         // client visits that travel with a release message; may be nil
	refillSpares func(ctx context.Context, to netip.AddrPort) // keeps spare raft connections to that peer open
	moveLog      *moveLog                                     // its news travels as the body of each report

	peersChanged  wait.Signal    // makes peerConns.run reread the peer addresses
	reportChanged wait.Broadcast // makes every connection send this node's report now

	mu          sync.Mutex
	conns       map[string]*peerConn
	refusals    map[netip.AddrPort]time.Time // start of the last refused connect to each address
	lastRequest uint64

	pendingReleases int            // release messages in flight
	releasesSent    wait.Broadcast // sent when pendingReleases reaches zero
}

// peerConn is an open connection that this node has dialed.
type peerConn struct {
	conn    net.Conn
	hello   transport.Hello
	writing wait.Mutex

	mu      sync.Mutex
	waiting map[uint64]chan reply // the calls that await a reply, by request id; nil after close
}

func newPeerConns(e *election.Elector, s transport.Streams, log *slog.Logger) *peerConns {
	return &peerConns{
		streams: s, elector: e, log: log, moveLog: &moveLog{log: log}, peersChanged: wait.NewSignal(),
		conns: map[string]*peerConn{}, refusals: map[netip.AddrPort]time.Time{},
	}
}

// run keeps the peer connections and serves the connections that other nodes open, until ctx ends.
func (p *peerConns) run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { p.acceptLoop(ctx) })
	each := perPeer{run: func(to netip.AddrPort) { p.maintain(ctx, to) }}
	defer each.running.Wait()
	for {
		each.start(p.peers())
		select {
		case <-time.After(ticks.Until(reportInterval)):
		case <-p.peersChanged:
		case <-ctx.Done():
			return
		}
	}
}

// perPeer runs at most one goroutine per peer address. start launches the goroutines that are not
// running.
type perPeer struct {
	run     func(to netip.AddrPort)
	running sync.WaitGroup

	mu   sync.Mutex
	busy map[netip.AddrPort]bool
}

func (p *perPeer) start(peers []netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == nil {
		p.busy = map[netip.AddrPort]bool{}
	}
	for _, to := range peers {
		if p.busy[to] {
			continue
		}
		p.busy[to] = true
		p.running.Go(func() {
			p.run(to)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.busy, to)
		})
	}
}

// refreshPeers makes run reread the peer addresses now.
func (p *peerConns) refreshPeers() {
	p.peersChanged.Send()
}

// maintain connects to an address, and redials for as long as that is a peer's address.
func (p *peerConns) maintain(ctx context.Context, to netip.AddrPort) {
	var last transport.Hello // the hello of the last node that answered at this address
	defer p.forgetRefusal(to)
	pause := minRedial
	for ctx.Err() == nil && slices.Contains(p.peers(), to) {
		began := time.Now()
		dial, cancel := context.WithTimeout(ctx, 3*p.elector.Timeout())
		s, err := p.streams.Dial(dial, to, transport.PurposePeer)
		cancel()
		if err == nil {
			last = s.Hello
			p.elector.RecordPeer(s.Hello)
			since := time.Now()
			p.runConn(ctx, s, to)
			if time.Since(since) > p.elector.Timeout() {
				pause = minRedial
				continue
			}
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			p.recordRefusal(to, began)
			if !last.Node.IsZero() {
				p.elector.OnPortClosed(last)
			}
		}
		wait.Sleep(ctx, ticks.Until(pause))
		pause = min(2*pause, p.elector.Timeout()/2, refusalValid/3)
	}
}

// lastRefusal returns when the last connect began that found a peer's port closed; zero: none did.
func (p *peerConns) lastRefusal(to netip.AddrPort) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refusals[to]
}

func (p *peerConns) recordRefusal(to netip.AddrPort, began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusals[to] = began
}

func (p *peerConns) forgetRefusal(to netip.AddrPort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.refusals, to)
}

// runConn runs a dialled peer connection until it breaks or ctx ends.
func (p *peerConns) runConn(ctx context.Context, s transport.Stream, to netip.AddrPort) {
	k := &peerConn{conn: s.Conn, hello: s.Hello, writing: wait.NewMutex(), waiting: map[uint64]chan reply{}}
	id := s.Hello.Node.String()
	p.mu.Lock()
	p.conns[id] = k
	p.mu.Unlock()
	p.elector.OnPortOpen(id)
	ctx, cancel := context.WithCancel(ctx)
	var notes sync.WaitGroup
	notes.Go(func() { p.sendReports(ctx, k) })
	notes.Go(func() { p.refillSpares(ctx, to) })
	stop := context.AfterFunc(ctx, func() { k.conn.Close() })
	p.readReplies(k)
	stop()
	k.close()
	p.mu.Lock()
	if p.conns[id] == k {
		delete(p.conns, id)
	}
	p.mu.Unlock()
	cancel()
	notes.Wait()
}

// readReplies dispatches replies until the connection breaks or times out.
func (p *peerConns) readReplies(k *peerConn) {
	for {
		k.conn.SetReadDeadline(time.Now().Add(reportLifetime + p.elector.Timeout()))
		m, _, err := receiveMessage(k.conn, 0)
		if err != nil || m.Reply == nil {
			return
		}
		k.mu.Lock()
		c := k.waiting[m.ID]
		delete(k.waiting, m.ID)
		k.mu.Unlock()
		if c != nil {
			c <- *m.Reply
		}
	}
}

func (p *peerConn) close() {
	p.conn.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.waiting {
		close(c)
	}
	p.waiting = nil
}

// maxNewsDelay is how long the delivery of news about moves may take. Its ages are wrong by that time,
// so slower news is sent again.
const maxNewsDelay = 400 * time.Millisecond

// sendReports sends this node's report periodically, and at once after pushReport. The replies serve as
// keepalives.
func (p *peerConns) sendReports(ctx context.Context, k *peerConn) {
	var delivered moves.Version
	for {
		wake := p.reportChanged.Next()
		n, said := p.report(), time.Now()
		news, version := p.moveLog.record.News(delivered, said)
		r, err := p.callWith(ctx, k, message{Report: &n}, news)
		if err != nil {
			k.conn.Close()
			return
		}
		if time.Since(said) < maxNewsDelay {
			delivered = version
		}
		if r.Counts && n.Timing != nil {
			p.elector.RecordConfirmation(k.hello, *n.Timing)
		}
		p.elector.UpdatePeer(k.hello.Node.String(), func(s *election.Peer) {
			s.AnsweredAt, s.Abstention = said, election.Abstention{Asked: said, Length: r.Abstains}
		})
		pause := reportInterval
		if p.elector.InFallback() || r.Abstains > 0 {
			// Report more often: fallback relies on recent replies, see PeerEvidence.HearsUs and
			// Abstains.
			pause = p.elector.Timeout() / 2
		}
		select {
		case <-wake:
		case <-time.After(ticks.Until(pause)):
		case <-ctx.Done():
			return
		}
	}
}

// pushReport sends the report on every peer connection again.
func (p *peerConns) pushReport() { p.reportChanged.Send() }

// conn returns the peer connection to a node; nil: there is none.
func (p *peerConns) conn(id string) *peerConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[id]
}

// connected reports whether there is a peer connection to a node.
func (p *peerConns) connected(id string) bool { return p.conn(id) != nil }

var errNotConnected = errors.New("not connected")

// call sends a request and waits for its reply.
func (p *peerConns) call(ctx context.Context, k *peerConn, m message) (reply, error) {
	return p.callWith(ctx, k, m, nil)
}

// callWith is call with a message body.
func (p *peerConns) callWith(ctx context.Context, k *peerConn, m message, body []byte) (reply, error) {
	p.mu.Lock()
	p.lastRequest++
	m.ID = p.lastRequest
	p.mu.Unlock()
	c := make(chan reply, 1)
	k.mu.Lock()
	if k.waiting == nil {
		k.mu.Unlock()
		return reply{}, errNotConnected
	}
	k.waiting[m.ID] = c
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		delete(k.waiting, m.ID)
		k.mu.Unlock()
	}()
	if err := k.writing.Lock(ctx); err != nil {
		return reply{}, err
	}
	k.conn.SetWriteDeadline(time.Now().Add(3 * p.elector.Timeout()))
	err := sendMessage(k.conn, m, body)
	k.writing.Unlock()
	if err != nil {
		return reply{}, err
	}
	select {
	case r, ok := <-c:
		if !ok {
			return reply{}, errNotConnected
		}
		return r, nil
	case <-ctx.Done():
		return reply{}, ctx.Err()
	}
}

// poll asks a node whether it would vote for this node now.
func (p *peerConns) poll(ctx context.Context, id string, q election.Poll) (bool, error) {
	k := p.conn(id)
	if k == nil {
		return false, errNotConnected
	}
	r, err := p.call(ctx, k, message{Poll: &q})
	return r.Yes, err
}

// acceptLoop serves the peer connections that others have dialed.
func (p *peerConns) acceptLoop(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		select {
		case s, ok := <-p.streams.Accept(transport.PurposePeer):
			if !ok {
				return
			}
			all.Go(func() { p.serve(ctx, s) })
		case <-ctx.Done():
			return
		}
	}
}

func (p *peerConns) serve(ctx context.Context, s transport.Stream) {
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	p.elector.RecordPeer(s.Hello)
	var asks sync.WaitGroup
	defer asks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	room := make(chan struct{}, maxPolls)
	writing := make(chan struct{}, 1)
	for {
		s.SetReadDeadline(time.Now().Add(reportLifetime + p.elector.Timeout()))
		m, body, err := receiveMessage(s, maxBodyBytes)
		if err != nil {
			return
		}
		say := func(r reply) {
			writing <- struct{}{}
			defer func() { <-writing }()
			s.SetWriteDeadline(time.Now().Add(3 * p.elector.Timeout()))
			if sendMessage(s, message{ID: m.ID, Reply: &r}, nil) != nil {
				s.Close()
			}
		}
		sayLater := func(yes func() bool) {
			select {
			case room <- struct{}{}:
				asks.Go(func() {
					say(reply{Yes: yes()})
					<-room
				})
			default:
				say(reply{})
			}
		}
		switch {
		case m.Poll != nil:
			m.Poll.From = s.Hello.Node.String()
			sayLater(func() bool { return p.elector.AnswerPoll(*m.Poll, ctx.Done()) })
		case m.Sync && p.checkSync != nil:
			sayLater(func() bool { return p.checkSync(ctx) })
		case m.Released != nil:
			m.Released.From = s.Hello.Node.String()
			p.unreplicated.receive(s.Hello, body) // store the unreplicated clients before the release can start an election
			p.elector.OnRelease(*m.Released, false)
			say(reply{Yes: true})
		case m.Report != nil:
			r := reply{Yes: true, Counts: p.onReport(s.Hello, *m.Report)}
			if p.abstain != nil {
				r.Abstains = p.abstain(s.Hello.Node)
			}
			say(r)
			p.moveLog.receive(s.Hello, body)
		case m.Removed != nil && p.onRemoved != nil:
			p.onRemoved(*m.Removed)
			say(reply{Yes: true})
		case m.Forwarded != nil && p.onForwarded != nil:
			p.onForwarded(ctx, s, m, body)
			return
		case m.Query != nil && p.onQuery != nil:
			p.onQuery(ctx, s, query{What: m.Query.What + string(body), Time: m.Query.Time})
			return
		default:
			return
		}
	}
}
