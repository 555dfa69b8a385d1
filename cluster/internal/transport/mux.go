// Package transport is the one port of a node: streams and packets between those who have
// the same key, and gossip about who is there.
package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster/internal/ident"
)

// DefaultPort is the one port of the cluster, TCP and UDP.
const DefaultPort = 7950

// What others can take from us at most. Addresses of the list of peers have
// their own share of handshakes, so that strangers can not take theirs.
const (
	handshakeTime  = 3 * time.Second // from the connect to the end of the hellos
	handshakeBytes = 16 << 10        // read from one connection until then
	handshakesMax  = 64              // at once, of all strangers together
	handshakesEach = 16              // at once, of one address
	streamsEach    = 64              // accepted from one node that has proved itself
	NodesMax       = 64              // remembered
	acceptBacklog  = 16              // of one purpose that nobody has taken yet
	probeTime      = time.Second     // for a process to show that it lives
	closeTime      = 100 * time.Millisecond
	pauseFirst     = 5 * time.Millisecond
	pauseMax       = 100 * time.Millisecond
)

// MuxConfig is what a Mux is made of.
type MuxConfig struct {
	Key    Key
	OldKey Key            // that some peers may still have alone; zero: none
	Listen netip.AddrPort // where others reach this node; its own connections leave from this address, too
	Peers  []netip.Addr   // who is expected
	// Hello is what this node says about itself. Min, Max, Purpose and, where it
	// is missing, Addr are filled in.
	Hello   Hello
	Log     *slog.Logger
	Network Network // nil: the kernel's
}

// Mux is the one port of a node, TCP and UDP. What comes out of it are streams
// of peers that have the same key, belong to the same cluster, speak a common
// protocol and are who they say they are. No byte of others reaches anything
// else, and what they can take is bounded. Its methods may be called by any
// goroutine.
type Mux struct {
	log               *slog.Logger
	network           Network
	identities        []*identity              // one for each key, the newest first
	server            *tls.Config              // for all of them
	identity          atomic.Pointer[identity] // with which this node begins; see dial
	localAddr         netip.Addr
	knownPeers        atomic.Pointer[map[netip.Addr]bool] // who is expected
	tcp               net.Listener
	udp               net.PacketConn
	accepted          map[Purpose]chan Stream
	refusals          refusals
	OnKeyChange       func()           // Key is another one; nil: nobody wants to know; set before Run
	OnNewerGeneration func(peer Hello) // one of a later generation was met; nil: nobody wants to know; set before Run

	mu          sync.Mutex // guards what follows
	hello       Hello
	handshaking []*rawConn // accepted and not yet through their hellos, oldest first
	streams     map[*muxConn]struct{}
	processes   map[ident.ID]nodeProcess     // the process that each node was last
	lastPackets map[netip.AddrPort]time.Time // when a sealed packet last came from an expected address
	closed      bool
}

// NewMux opens the port. Run serves it; a Mux that is never run must be closed.
func NewMux(cfg MuxConfig) (*Mux, error) {
	m := &Mux{
		log: cfg.Log, network: cfg.Network, hello: cfg.Hello, localAddr: cfg.Listen.Addr(),
		accepted: map[Purpose]chan Stream{}, streams: map[*muxConn]struct{}{}, processes: map[ident.ID]nodeProcess{},
	}
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	m.refusals.log = m.log
	known := addrSet(cfg.Peers)
	m.knownPeers.Store(&known)
	for p := PurposeRaft; p < purposeProbe; p++ {
		m.accepted[p] = make(chan Stream, acceptBacklog)
	}
	if m.network == nil {
		m.network = osNetwork{}
	}
	if !m.localAddr.IsValid() || m.localAddr.IsUnspecified() || m.localAddr.Zone() != "" {
		return nil, fmt.Errorf("cluster port: %s is no address that others can reach", cfg.Listen)
	}
	m.hello.Min, m.hello.Max, m.hello.Purpose = ProtocolMin, ProtocolMax, purposeProbe
	if err := m.hello.Check(); err != nil {
		return nil, fmt.Errorf("cluster port: %w", err)
	}
	for _, key := range []Key{cfg.Key, cfg.OldKey} {
		if key == (Key{}) {
			continue
		}
		id, err := newIdentity(key, m.hello.Node)
		if err != nil {
			return nil, fmt.Errorf("cluster port: %w", err)
		}
		m.identities = append(m.identities, id)
		m.identity.Store(id) // the oldest: all peers know it as long as one has no other
	}
	m.server = serverConfig(m.identities)
	if err := m.listen(cfg.Listen); err != nil {
		return nil, fmt.Errorf("cluster port: %w", err)
	}
	if !m.hello.Addr.IsValid() {
		m.hello.Addr = m.Addr()
	}
	return m, nil
}

// listen opens both halves of the port. When the kernel chooses it, the number
// may be taken in the other half.
func (m *Mux) listen(at netip.AddrPort) error {
	tries := 1
	if at.Port() == 0 {
		tries = 16
	}
	var err error
	for range tries {
		if m.tcp, err = m.network.Listen(at); err != nil {
			return err
		}
		if m.udp, err = m.network.ListenPacket(netip.AddrPortFrom(at.Addr(), addrPort(m.tcp.Addr()).Port())); err == nil {
			return nil
		}
		m.tcp.Close()
	}
	return err
}

// Addr is the address that the port has.
func (m *Mux) Addr() netip.AddrPort { return addrPort(m.tcp.Addr()) }

// Hello is what this node says about itself.
func (m *Mux) Hello() Hello {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.hello
}

// SetFormation says which formation this node belongs to from now on. Streams of
// peers that belong to another are closed.
func (m *Mux) SetFormation(id ident.ID, generation uint64) {
	m.UpdateHello(func(h *Hello) { h.Formation, h.Generation = id, generation })
}

// UpdateHello makes this node say something else of itself. Streams of peers that do
// not fit any more are closed.
func (m *Mux) UpdateHello(what func(*Hello)) {
	m.mu.Lock()
	what(&m.hello)
	gone := m.streamsThat(func(s *muxConn) bool { return m.hello.CheckCompatible(s.hello) != nil })
	m.mu.Unlock()
	for _, s := range gone {
		_ = s.Close()
	}
}

// Accept gives the streams that peers opened for a purpose. Whoever takes one
// closes it. A stream that nobody takes in time is closed. The channel is closed
// when Run ends.
func (m *Mux) Accept(p Purpose) <-chan Stream {
	if m.accepted[p] == nil {
		panic("cluster: accept " + p.String())
	}
	return m.accepted[p]
}

// Refused lists who was refused lately, the latest first.
func (m *Mux) Refused() []Refusal { return m.refusals.list() }

// RefusedTotal counts refusals by reason since the start.
func (m *Mux) RefusedTotal() map[Reason]uint64 { return m.refusals.totals() }

// Run serves the port until ctx ends. Then it closes the port and all streams,
// waits for what it started and returns nil. Any error is one of the port.
func (m *Mux) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, m.shutdown)
	defer stop()
	var serving sync.WaitGroup
	err := m.acceptLoop(ctx, &serving)
	m.shutdown()
	cancel()
	serving.Wait()
	for _, ch := range m.accepted {
		close(ch)
		for s := range ch {
			s.Close()
		}
	}
	return err
}

// Close gives up a Mux that is not run.
func (m *Mux) Close() error {
	m.shutdown()
	return nil
}

// isClosed reports whether the port is closed.
func (m *Mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// shutdown closes everything, so that whoever waits for any of it stops waiting.
func (m *Mux) shutdown() {
	m.mu.Lock()
	m.closed = true
	waiting := m.handshaking
	m.handshaking = nil
	streams := m.streamsThat(func(*muxConn) bool { return true })
	m.mu.Unlock()
	m.tcp.Close()
	_ = m.udp.Close()
	for _, c := range waiting {
		c.Close()
	}
	var closing sync.WaitGroup
	for _, s := range streams {
		closing.Go(func() { _ = s.Close() })
	}
	closing.Wait()
}

// SetPeers says who is expected from now on, and what of this node's hello
// follows the list. Streams that stand keep the hello that they began with.
func (m *Mux) SetPeers(peers []netip.Addr, priority int32, witness bool) {
	known := addrSet(peers)
	m.knownPeers.Store(&known)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hello.Priority, m.hello.Witness = priority, witness
}

// addrSet is a set of the addresses as connections have them.
func addrSet(peers []netip.Addr) map[netip.Addr]bool {
	known := map[netip.Addr]bool{}
	for _, p := range peers {
		known[p.Unmap().WithZone("")] = true
	}
	return known
}

// isPeer reports whether an address is one of a peer.
func (m *Mux) isPeer(a netip.Addr) bool { return (*m.knownPeers.Load())[a] }

// RecordPacket notes a packet that has the key, of an expected address.
func (m *Mux) RecordPacket(from netip.AddrPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lastPackets == nil {
		m.lastPackets = map[netip.AddrPort]time.Time{}
	}
	if _, ok := m.lastPackets[from]; ok || len(m.lastPackets) < NodesMax {
		m.lastPackets[from] = time.Now()
	}
}

// LastPacket is when one last came from an address.
func (m *Mux) LastPacket(a netip.AddrPort) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lastPackets[a]
}
