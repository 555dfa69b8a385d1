//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

// Long connections are open throughout the run, and every byte on them is compared.

// The ports of their services.
const (
	plainPort    = 83
	survivePort  = 84
	survivePort6 = 85 // a connection is promoted only if its server has the client's family
)

// services returns the lines for them. The servers of those with `survive` are on the clients'
// router: a virtual address on the servers' network would turn its faults into faults of a link.
func services(dual bool) string {
	service := func(name string, port int, server string) string {
		return fmt.Sprintf("service %s\nlisten %d\nserver 0 address %s port %d\n", name, port, server, streams.PlainPort)
	}
	text := fmt.Sprintf("transfer_drain %.0f\n", drainLimit.Seconds()) +
		service("plain", plainPort, "10.0.1.1") + service("kept", survivePort, gateway) + "survive"
	if dual {
		text += "\n" + service("kept6", survivePort6, gateway6) + "survive"
	}
	return text
}

const (
	// lifetime is the age after which a connection is closed between two rounds, so that drains end.
	// The lasting ones stay once they are promoted.
	lifetime = 6 * time.Second
	// openTime is how long a connection may take to open. Without it the next round has one less.
	openTime = 500 * ms
	// hangTime is how long a connection may go without carrying a byte.
	hangTime = 20 * time.Second
)

// connection is one of them.
type connection struct {
	*streams.Set
	local    netip.AddrPort
	opened   time.Time
	survive  bool          // its service has that keyword
	lasting  *streams.Spec // what takes its place when it is gone; nil: nothing
	promoted bool          // it was seen to work while no node had its socket

	checked chan streams.Report // nil: no check is under way
	asked   int                 // the round after which that check began
	sound   int                 // the last round after which it was seen to work
}

// connections are all of them, with their servers.
type connections struct {
	lab     *lab.Lab
	dual    bool
	say     func(format string, args ...any)
	server  *streams.Server
	wrong   int // streams with a wrong byte at the server, as far as they were reported
	ctx     context.Context
	cancel  func()
	round   int // from 1
	open    []*connection
	missing []streams.Spec // lasting ones
	counts  connectionCounts
}

// connectionCounts is what became of connections.
type connectionCounts struct {
	opened, unopened, promoted int
	bytes                      int64
	kept, survived             int // times that one was promised to outlast a round, and did
	intact                     int // until the run closed them
	broken, hung, void         int // where nothing was promised
}

func newConnections(l *lab.Lab, dual bool, say func(string, ...any)) (*connections, error) {
	server, err := streams.InLab(l)
	if err != nil {
		return nil, err
	}
	c := &connections{lab: l, dual: dual, say: say, server: server, round: 1}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	for kind := range streams.Upload + 1 {
		c.missing = append(c.missing, c.spec(kind, true, false))
		if dual {
			c.missing = append(c.missing, c.spec(kind, true, true))
		}
	}
	return c, l.OnClients(func() error {
		config := net.ListenConfig{KeepAlive: -1}
		config.SetMultipathTCP(false)
		ln, err := config.Listen(c.ctx, "tcp", fmt.Sprintf(":%d", streams.PlainPort))
		if err == nil {
			server.Serve(ln)
		}
		return err
	})
}

func (c *connections) spec(kind streams.Kind, survive, six bool) streams.Spec {
	addr, port := lab.VIP, uint16(plainPort)
	if six {
		addr = lab.VIP6
	}
	switch {
	case survive && six:
		port = survivePort6
	case survive:
		port = survivePort
	}
	s := streams.Spec{Kind: kind, Count: 1, Addr: netip.AddrPortFrom(addr, port).String()}
	if kind == streams.Download || kind == streams.Upload {
		s.Block, s.Every = 8<<10, 40*ms
	}
	return s
}

// close counts the connections that are left. One that still owes its answer is silent.
func (c *connections) close() {
	defer c.cancel()
	defer time.AfterFunc(openTime, c.cancel).Stop()
	for _, conn := range c.open {
		report := streams.Report{Intact: 1}
		if conn.checked != nil {
			report = <-conn.checked
		}
		c.counts.judge(report, promise{}, false)
		c.counts.intact += report.Intact
		conn.Close()
	}
	c.server.Close()
}

// renew closes the old connections and opens new ones, which the present holder gets.
func (c *connections) renew() (wrong []string) {
	c.open = slices.DeleteFunc(c.open, func(conn *connection) bool {
		old := time.Since(conn.opened) > lifetime && conn.checked == nil && (conn.lasting == nil || !conn.promoted)
		if old {
			c.counts.intact++
			c.retire(conn)
		}
		return old
	})
	kind, six := streams.Kind(c.round%4), c.dual && c.round/4%2 == 0
	lasting := len(c.missing)
	specs := slices.Concat(c.missing, []streams.Spec{c.spec(kind, false, six), c.spec((kind+2)%4, false, c.dual && !six), c.spec(kind, true, six)})
	opened, errs := make([]*connection, len(specs)), make([]error, len(specs))
	var wg sync.WaitGroup
	for i, s := range specs {
		wg.Go(func() { opened[i], errs[i] = c.connect(s) })
	}
	wg.Wait()
	c.missing = nil
	for i, conn := range opened {
		switch {
		case errors.Is(errs[i], streams.ErrCorrupted):
			wrong = append(wrong, "a corrupted byte: "+errs[i].Error())
		case errs[i] != nil:
			if c.counts.unopened++; i < lasting {
				c.missing = append(c.missing, specs[i])
			}
		default:
			if c.counts.opened++; i < lasting {
				conn.lasting = &specs[i]
			}
			c.open = append(c.open, conn)
		}
	}
	return wrong
}

func (c *connections) connect(s streams.Spec) (conn *connection, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, openTime)
	defer cancel()
	conn = &connection{opened: time.Now(), survive: netip.MustParseAddrPort(s.Addr).Port() != plainPort, sound: c.round}
	conn.Set, err = streams.Open(ctx, func(ctx context.Context, network, address string) (net.Conn, error) {
		tcp, err := c.lab.Dial(ctx, network, address)
		if err == nil {
			conn.local = netip.MustParseAddrPort(tcp.LocalAddr().String())
		}
		return tcp, err
	}, s)
	return conn, err
}

func (c *connections) retire(conn *connection) {
	conn.Close()
	if conn.lasting != nil {
		c.missing = append(c.missing, *conn.lasting)
	}
}

// ask ends a round: each connection has to show that it works, unless it still owes that.
func (c *connections) ask() {
	c.round++
	for _, conn := range c.open {
		if conn.checked != nil {
			continue
		}
		checked := make(chan streams.Report, 1)
		conn.checked, conn.asked = checked, c.round
		go func() {
			ctx, cancel := context.WithTimeout(c.ctx, hangTime)
			defer cancel()
			checked <- conn.Check(ctx)
		}()
	}
}

// promise is which connections have to outlast a round, of those that worked before it.
type promise struct {
	all      bool // the round had planned moves at most
	promoted bool // it had a single fault
	void     bool // the machine stood still, which is a fault of its own
}

func (p promise) covers(conn *connection) bool { return p.all || p.promoted && conn.promoted }

// collect judges the answers to ask. It waits only for the connections that were promised: after
// an outage the others may take seconds until they retransmit.
func (c *connections) collect(p promise) (wrong []string) {
	c.open = slices.DeleteFunc(c.open, func(conn *connection) bool {
		promised := p.covers(conn) && conn.sound == c.round-1
		if !promised && len(conn.checked) == 0 {
			return false
		}
		report := <-conn.checked
		conn.checked, conn.sound = nil, conn.asked
		if text := c.counts.judge(report, p, promised); text != "" {
			wrong = append(wrong, text)
		}
		if report.Intact == 0 {
			c.retire(conn)
			if f := report.Failures[0]; promised && p.void || !promised && f.Cause() == streams.Hung {
				c.say("         no violation: a connection to %s: %v", f.Spec.Addr, f)
			}
		}
		return report.Intact == 0
	})
	if n := c.server.Corrupted(); n > c.wrong {
		wrong = append(wrong, fmt.Sprintf("a corrupted byte has reached the server on %d connections", n-c.wrong))
		c.wrong = n
	}
	return wrong
}

// judge counts the report on one connection, and returns what is wrong with it.
func (n *connectionCounts) judge(r streams.Report, p promise, promised bool) string {
	n.bytes += r.Bytes
	if len(r.Failures) == 0 {
		switch {
		case promised && p.all:
			n.kept++
		case promised:
			n.survived++
		}
		return ""
	}
	switch f := r.Failures[0]; {
	case f.Cause() == streams.Corrupted:
		return fmt.Sprintf("a corrupted byte on a connection to %s: %v", f.Spec.Addr, f)
	case promised && p.void:
		n.void++
	case promised && p.all:
		return fmt.Sprintf("a connection to %s broke, and nothing but planned moves was a reason: %v", f.Spec.Addr, f)
	case promised:
		return fmt.Sprintf("a promoted connection to %s was lost in a single fault: %v", f.Spec.Addr, f)
	case f.Cause() == streams.Hung:
		n.hung++
	default:
		n.broken++
	}
	return ""
}

// notePromoted takes the peers of all nodes' sockets, listed before ask. A connection that works
// without a socket is promoted.
func (c *connections) notePromoted(peers []netip.AddrPort) {
	for _, conn := range c.open {
		if conn.survive && !conn.promoted && conn.sound == c.round && !slices.Contains(peers, conn.local) {
			conn.promoted = true
			c.counts.promoted++
		}
	}
}

// endRound checks the connections and the drains of a cluster that is well again. The function that
// it returns judges them; the connections answer meanwhile.
func (p *play) endRound() (judge func(promise) []string) {
	peers, errs := make([][]netip.AddrPort, len(p.Nodes)), make([]error, len(p.Nodes))
	var wg sync.WaitGroup
	for n, node := range p.Nodes {
		wg.Go(func() { peers[n], errs[n] = node.Peers(context.Background()) })
	}
	all, now := p.statuses(), time.Now()
	wg.Wait()
	p.connections.ask()
	return func(promised promise) []string {
		wrong := p.connections.collect(promised)
		if err := errors.Join(errs...); err != nil {
			return append(wrong, err.Error())
		}
		p.connections.notePromoted(slices.Concat(peers...))
		for n, s := range all {
			began := p.drains[n].start(promised.all, p.senders.held[n], now)
			if text := p.drains[n].look(s.draining(), len(peers[n]), began, now); text != "" {
				wrong = append(wrong, p.Nodes[n].Name+" "+text)
			}
		}
		return append(wrong, p.connections.renew()...)
	}
}

// promise is what the connections are promised in a round that is about to begin.
func (p *play) promise(r round) promise {
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	// A node that is unfit resets its connections when the address moves.
	unfit := slices.ContainsFunc(p.world.nodes, func(m machine) bool { return m.unfit })
	first := r.strikes[0]
	return promise{
		all:      !unfit && r.promises(p.episode.lineup, func(k *kind) when { return k.keeps }),
		promoted: len(r.strikes) == 1 && !first.kind.loses,
	}
}

// awaitPromotion opens the first connections, and waits until the lasting ones are promoted.
// Without that a run would pass on nodes that promote nothing.
func (p *play) awaitPromotion() error {
	c := p.connections
	for end := time.Now().Add(wellTime); time.Now().Before(end); time.Sleep(600 * ms) {
		p.senders.look(nil, senderEvidence{Sight: p.watch.Sight(p.judge.since, time.Now())})
		judge := p.endRound()
		time.Sleep(100 * ms)
		if wrong := judge(promise{}); len(wrong) > 0 {
			return errors.New(wrong[0])
		}
		if len(c.missing) == 0 && !slices.ContainsFunc(c.open, func(conn *connection) bool { return conn.lasting != nil && !conn.promoted }) {
			return nil
		}
	}
	text, _ := p.ask(context.Background(), 0, "cluster")
	return fmt.Errorf("connections are not promoted within %v: %+v\n%s", wellTime, c.counts, text)
}
