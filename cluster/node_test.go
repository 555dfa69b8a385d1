package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/lan"
	"pen/cluster/internal/transport/memnet"
	"pen/state"
	"pen/state/standalone"
	"pen/test/lib/poll"
	"pen/test/lib/racedetector"
	"pen/test/lib/tier"
)

// testCluster is nodes with real disks. In a bubble their network is in memory, else they
// have ports on loopback.
type testCluster struct {
	lan   transport.Network
	t     testing.TB
	key   transport.Key
	dir   string
	peers []Peer
	nodes []*testNode
	hb    time.Duration

	preempt        time.Duration
	log            *slog.Logger // of all nodes, if set
	cannotFound    error        // of the nodes that start from now on
	version        string       // of the nodes that start from now on
	answer         func(context.Context, string) ([]byte, error)
	salvage        func(*state.View, state.Command) ([]state.Op, error)
	beforeTransfer func(context.Context, *Node) error                 // what a node does before it transfers the address, if set
	opened         func(i int, n *Node)                               // sees each node before it runs, if set
	between        func(i int, s transport.Streams) transport.Streams // what goes between the nodes and the network, if set
}

type testNode struct {
	*Node
	stop context.CancelFunc
	done chan error
}

// foundedEmpty reports whether this process has bootstrapped the cluster without standalone state.
func (n *testNode) foundedEmpty() bool { return n.bootstrap.founded.Load() && !n.ImportedStandalone() }

// givenPorts are those that twinPort has chosen. One whose node is down looks free to a parallel
// test.
var givenPorts sync.Map

// twinPort is free for TCP and UDP, and below those that the kernel gives to connections:
// a node that starts again would find it taken.
func twinPort(t testing.TB) uint16 {
	t.Helper()
	for range 100 {
		at := fmt.Sprint("127.0.0.1:", 10000+rand.N(22000))
		if _, given := givenPorts.LoadOrStore(at, true); given {
			continue
		}
		l, err := net.Listen("tcp", at)
		if err != nil {
			continue
		}
		l.Close()
		u, err := net.ListenPacket("udp", at)
		if err == nil {
			u.Close()
			return uint16(l.Addr().(*net.TCPAddr).Port)
		}
	}
	t.Fatal("no free port")
	return 0
}

func newTestCluster(t testing.TB, n int) *testCluster {
	c := &testCluster{t: t, key: transport.GenerateKey(), dir: t.TempDir(), nodes: make([]*testNode, n), hb: 200 * ms}
	if time.Now().Year() < 2020 { // a bubble's clock begins with the year 2000
		c.lan = lan.New()
	}
	for i := range n {
		at := memnet.Addr(i)
		if c.lan == nil {
			at = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), twinPort(t))
		}
		c.peers = append(c.peers, Peer{Addr: at})
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.kill(i)
		}
		if c.lan != nil {
			time.Sleep(10 * time.Second) // what memberlist began ends by its own timers, and a bubble waits for it
		}
	})
	return c
}

func (c *testCluster) path(i int) string { return filepath.Join(c.dir, fmt.Sprint("n", i)) }

func (c *testCluster) start(i int) *testNode {
	c.t.Helper()
	log := c.log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if os.Getenv("PEN_LOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("n", i)
	}
	cfg := Config{
		Name: "shop", Key: c.key, Peers: c.peers, Self: c.peers[i].Addr, Node: fmt.Sprint("lb", i),
		Dir: c.path(i), HeartbeatTimeout: c.hb, Preempt: c.preempt, Log: log, AnswerQuery: c.answer, Network: c.lan,
		Salvage: c.salvage, CannotFound: c.cannotFound, Version: c.version,
	}
	var n *Node
	if c.beforeTransfer != nil {
		cfg.BeforeTransfer = func(ctx context.Context, _ ID) error { return c.beforeTransfer(ctx, n) }
	}
	n, err := Open(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	if c.opened != nil {
		c.opened(i, n)
	}
	if c.between != nil {
		n.streams = c.between(i, n.streams)
	}
	ctx, cancel := context.WithCancel(context.Background())
	t := &testNode{Node: n, stop: cancel, done: make(chan error, 1)}
	go func() { t.done <- n.Run(ctx) }()
	n.Self.SetEligible(true, "")
	c.nodes[i] = t
	return t
}

// form starts all nodes, waits until each of them votes, and returns the first holder.
func (c *testCluster) form() int {
	c.t.Helper()
	for i := range c.nodes {
		c.start(i)
	}
	h := c.holder()
	await(c.t, "all to be voters", 10*time.Second, c.members(len(c.nodes)))
	return h
}

func (c *testCluster) kill(i int) {
	n := c.nodes[i]
	if n == nil {
		return
	}
	c.nodes[i] = nil
	n.stop()
	select {
	case err := <-n.done:
		if err != nil {
			c.t.Errorf("node %d: %v", i, err)
		}
	case <-time.After(10 * time.Second):
		c.t.Fatalf("node %d does not end", i)
	}
	n.Close()
}

// await waits for something that is to become true.
func await(t testing.TB, what string, most time.Duration, f func() bool) time.Duration {
	t.Helper()
	start := time.Now()
	poll.Until(t, most, f, what, poll.Every(ms))
	return time.Since(start)
}

// holder waits for one valid lease and returns whose it is.
func (c *testCluster) holder() int {
	c.t.Helper()
	at := -1
	await(c.t, "a lease", 10*time.Second, func() bool {
		for i, n := range c.nodes {
			if n != nil && n.Lease().Valid {
				at = i
				return true
			}
		}
		return false
	})
	return at
}

func permit(i int) state.Command {
	return state.Command{Time: state.At(time.Now()), By: "test", Ops: []state.Op{
		state.AppendACL{List: 0, Entry: state.ACLEntry{Permit: true, Addr: netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)})}},
	}}
}

func entries(n *testNode) []state.ACLEntry { return n.View().ACL[0].Entries }

func (c *testCluster) propose(i, what int) {
	c.t.Helper()
	if r, err := c.nodes[i].Propose(c.t.Context(), permit(what)); err != nil || r.Err != nil {
		c.t.Fatalf("propose on node %d: %v, %v", i, r.Err, err)
	}
}

func (c *testCluster) members(most int) func() bool {
	return func() bool {
		for _, n := range c.nodes {
			if n == nil {
				continue
			}
			s := n.Status()
			if s.Voters != most || s.LiveVoters != most {
				return false
			}
		}
		return true
	}
}

// TestCluster is the life of three nodes: they form, take changes everywhere,
// lose their leader, get it back, and lose a disk.
func TestCluster(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		first := c.form()
		fresh := 0
		for _, n := range c.nodes {
			<-n.Joined()
			if n.foundedEmpty() {
				fresh++
			}
		}
		if fresh != 1 {
			t.Errorf("%d nodes say that they bootstrapped the cluster", fresh)
		}
		for i := range 3 {
			c.propose(i, i)
			if got := len(entries(c.nodes[i])); got != i+1 {
				t.Errorf("node %d has %d entries after its own proposal, want %d", i, got, i+1)
			}
		}
		if r, err := c.nodes[(first+1)%3].Propose(t.Context(), state.Command{Ops: []state.Op{state.ClearACL{List: 11}}}); err != nil || r.Err == nil {
			t.Errorf("a command that the state refuses: %v, %v", r.Err, err)
		}

		c.kill(first)
		gap := time.Now()
		second := c.holder()
		t.Logf("leader stopped to new lease: %v", time.Since(gap).Round(ms))
		c.propose(second, 3)
		c.start(first)
		await(t, "the node that was away has everything", 10*time.Second, func() bool { return len(entries(c.nodes[first])) == 4 })
		await(t, "three voters again", 10*time.Second, c.members(3))

		lost := (second + 1) % 3
		old := c.nodes[lost].Status().Self
		c.kill(lost)
		if err := os.RemoveAll(c.path(lost)); err != nil {
			t.Fatal(err)
		}
		c.start(lost)
		await(t, "the node with the new disk has everything", 15*time.Second, func() bool { return len(entries(c.nodes[lost])) == 4 })
		await(t, "three voters, the old one not among them", 15*time.Second, func() bool {
			s := c.nodes[second].Status()
			for _, m := range s.Members {
				if m.ID == old {
					return false
				}
			}
			return s.Voters == 3 && s.LiveVoters == 3
		})
		c.propose(lost, 4)

		for i := range 3 {
			c.kill(i)
		}
		for i := range 3 {
			c.start(i)
		}
		c.propose(c.holder(), 5)
		await(t, "all have everything", 10*time.Second, func() bool {
			for _, n := range c.nodes {
				if len(entries(n)) != 6 {
					return false
				}
			}
			return true
		})
		if c.nodes[0].foundedEmpty() || c.nodes[1].foundedEmpty() || c.nodes[2].foundedEmpty() {
			t.Error("a node that was restarted says that it bootstrapped the cluster")
		}
	})
}

// TestExactlyOnce proposes on two nodes while the third, the leader, goes away
// and comes back again and again. Each change must be there once.
func TestExactlyOnce(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	c := newTestCluster(t, 3)
	c.form()
	var mu sync.Mutex
	var certain, unknown []int
	stop := make(chan struct{})
	var all sync.WaitGroup
	for i, n := range c.nodes {
		all.Go(func() {
			for k := range 1 << 14 {
				select {
				case <-stop:
					return
				default:
				}
				what := i<<14 | k
				_, err := n.Propose(context.Background(), permit(what))
				mu.Lock()
				var pe *ProposeError
				switch {
				case err == nil, errors.As(err, &pe) && pe.Outcome == Applied:
					certain = append(certain, what)
				case errors.As(err, &pe) && pe.Outcome == Unknown:
					unknown = append(unknown, what)
				}
				mu.Unlock()
			}
		})
	}
	for range 4 {
		time.Sleep(300 * ms)
		h := c.holder()
		if err := c.nodes[h].Transfer(t.Context(), ""); err != nil {
			t.Logf("transfer: %v", err)
		}
	}
	// And one that is cut off from its disk and its port at once.
	h := c.holder()
	c.kill(h)
	time.Sleep(600 * ms)
	close(stop)
	all.Wait()
	c.start(h)
	c.propose(c.holder(), 0xffff)
	// With a fast disk the node that has started again has thousands of changes to apply.
	await(t, "all agree", time.Minute, func() bool {
		a, b, d := len(entries(c.nodes[0])), len(entries(c.nodes[1])), len(entries(c.nodes[2]))
		return a == b && b == d
	})
	seen := map[netip.Addr]int{}
	for _, e := range entries(c.nodes[0]) {
		seen[e.Addr]++
	}
	of := func(what int) netip.Addr { return permit(what).Ops[0].(state.AppendACL).Entry.Addr }
	for _, what := range certain {
		if seen[of(what)] != 1 {
			t.Errorf("change %x was applied %d times, its proposer was told once", what, seen[of(what)])
		}
	}
	for a, n := range seen {
		if n > 1 {
			t.Errorf("change %v was applied %d times", a, n)
		}
	}
	t.Logf("%d changes, %d of unknown outcome", len(certain), len(unknown))
	if len(certain) < 50 {
		t.Errorf("only %d changes", len(certain))
	}
}

// allEligible waits until a node knows that all could hold the address.
func (c *testCluster) allEligible(at int) {
	c.t.Helper()
	await(c.t, "all to be eligible", 5*time.Second, func() bool {
		return !slices.ContainsFunc(c.nodes[at].Status().Members, func(m MemberStatus) bool { return !m.Eligible })
	})
}

// TestTransfer transfers with a term of holding that lets go when it is told to.
func TestTransfer(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		h := c.form()
		c.allEligible(h)
		var handed atomic.Int64
		for i := range c.nodes {
			n := c.nodes[i]
			go func() { // what the daemon does
				for {
					changed := n.Changed()
					if l := n.Lease(); l.Transferring {
						handed.Store(time.Now().UnixNano())
						n.AnnounceRelease(l.Term)
					}
					select {
					case <-changed:
					case <-n.running.Done():
						return
					}
				}
			}()
		}
		var took, gap []time.Duration
		for range 20 {
			from := c.holder()
			to := (from + 1) % 3
			term := c.nodes[from].Lease().Term
			start := time.Now()
			// Any node can be asked.
			if err := c.nodes[(from+2)%3].Transfer(t.Context(), fmt.Sprint("lb", to)); err != nil {
				t.Fatal(err)
			}
			// Raft says that it is done as soon as this node does not lead.
			if leader, _ := c.nodes[from].Leader(); leader != c.nodes[to].ID() {
				t.Fatalf("the transfer to %s is done, and %q leads", c.nodes[to].ID(), leader)
			}
			await(t, "the lease of the other", 2*time.Second, func() bool { return c.nodes[to].Lease().Valid })
			took = append(took, time.Since(start))
			gap = append(gap, time.Since(time.Unix(0, handed.Load())))
			if l := c.nodes[from].Lease(); l.Valid || c.nodes[to].Lease().Term <= term {
				t.Fatalf("two leases, or one in an old term: %+v, %+v", l, c.nodes[to].Lease())
			}
			time.Sleep(20 * ms)
		}
		t.Logf("p50/p95/max from transfer asked to new lease %s ms, from address let go to new lease %s ms", spread(took), spread(gap))

		h = c.holder()
		to := (h + 1) % 3
		if err := c.nodes[to].Drain(t.Context(), "ann", fmt.Sprint("lb", to)); err != nil {
			t.Fatal(err)
		}
		kept := c.nodes[h].Lease().Term
		if err := c.nodes[h].Transfer(t.Context(), fmt.Sprint("lb", to)); err == nil || !strings.Contains(err.Error(), "drained") {
			t.Errorf("transfer to a drained node: %v", err)
		}
		// A busy machine may let it lapse for a moment; the term is what it would cost.
		await(t, "a transfer that was refused costs no lease", 10*time.Second, func() bool { l := c.nodes[h].Lease(); return l.Valid && l.Term == kept })
		if err := c.nodes[to].Drain(t.Context(), "ann", fmt.Sprint("lb", h)); err != nil {
			t.Fatal(err)
		}
		await(t, "a drained holder to give the address to the last one", 5*time.Second, func() bool { return c.nodes[(h+2)%3].Lease().Valid })
	})
}

// What a node proposes before it transfers the address is known to the successor when
// it leads, whichever node was asked.
func TestProposalsBeforeATransferReachTheSuccessor(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var said atomic.Int64
		c.beforeTransfer = func(ctx context.Context, n *Node) error {
			if _, err := n.Propose(ctx, permit(int(said.Add(1)))); err != nil {
				t.Error(err)
			}
			return nil
		}
		from := c.form()
		c.allEligible(from)
		successor, asked := (from+1)%3, (from+2)%3
		if err := c.nodes[asked].Transfer(t.Context(), fmt.Sprint("lb", successor)); err != nil {
			t.Fatal(err)
		}
		await(t, "the successor to lead", 5*time.Second, func() bool { l := c.nodes[successor].Lease(); return l.Valid && l.CaughtUp })
		if got := len(entries(c.nodes[successor])); got != int(said.Load()) || got == 0 {
			t.Errorf("the successor knows %d of %d changes", got, said.Load())
		}
	})
}

func TestUnpreparedTransferIsRefusedOnlyOnRequest(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.beforeTransfer = func(context.Context, *Node) error { return errors.New("too slow") }
		from := c.form()
		c.allEligible(from)
		to, term := fmt.Sprint("lb", (from+1)%3), c.nodes[from].Lease().Term
		for _, n := range c.nodes {
			if err := n.TransferIfPrepared(t.Context(), to); err == nil || !strings.HasSuffix(err.Error(), "cluster transfer NODE force") {
				t.Errorf("got %v, want a refusal that names the way on", err)
			}
		}
		if l := c.nodes[from].Lease(); !l.Valid || l.Term != term {
			t.Errorf("the lease is %+v, want that of term %d", l, term)
		}
		if err := c.nodes[from].Transfer(t.Context(), to); err != nil {
			t.Error(err)
		}
	})
}

// TestRelease: the guard of a killed holder says that the address is free.
func TestRelease(t *testing.T) {
	c := newTestCluster(t, 3)
	h := c.form()
	n := c.nodes[h]
	await(t, "two connections", 5*time.Second, func() bool { return len(n.ReleaseConns()) == 2 })
	term := n.Lease().Term
	other := c.nodes[(h+1)%3].core.Load().elector
	for _, r := range n.ReleaseConns() {
		if _, ok := r.Conn.(*net.TCPConn); !ok {
			t.Errorf("a %T can not be inherited", r.Conn)
		}
		if _, err := r.Conn.Write(n.ReleaseMessage(term)); err != nil {
			t.Error(err)
		}
	}
	n.stop() // with its process the holder falls silent
	start := time.Now()
	await(t, "the others know", 2*time.Second, func() bool {
		return other.StatusOf(n.ID()).State == election.AddressFree
	})
	await(t, "a lease in a later term", 2*time.Second, func() bool {
		for _, n := range c.nodes {
			if l := n.Lease(); l.Valid && l.Term > term {
				return true
			}
		}
		return false
	})
	t.Logf("released to new lease: %v", time.Since(start).Round(ms))
}

// TestJoinLate: two of three form; the third comes later. Then a single node's
// state becomes a cluster's.
func TestJoinLate(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		s, err := standalone.Open(c.path(1), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Propose(t.Context(), permit(7)); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		c.start(0)
		c.start(1)
		h := c.holder()
		await(t, "the state of the single node on both", 5*time.Second, func() bool {
			return len(entries(c.nodes[0])) == 1 && len(entries(c.nodes[1])) == 1
		})
		if c.nodes[0].foundedEmpty() || c.nodes[1].foundedEmpty() {
			t.Error("the cluster was begun with a state, and a node wants settings")
		}
		c.propose(h, 8)
		c.start(2)
		await(t, "the late one has everything", 10*time.Second, func() bool { return len(entries(c.nodes[2])) == 2 })
		await(t, "three voters", 10*time.Second, c.members(3))
	})
}

// TestWitness: it votes, and transfers the leadership at once. With the better
// of the others gone and back, the address follows the priority if it is to.
func TestWitness(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.peers[0].Witness, c.peers[2].Priority, c.preempt = true, 10, 300*ms
		for i := range 3 {
			c.start(i)
		}
		await(t, "the better node to hold", 10*time.Second, func() bool { return c.nodes[2].Lease().Valid })
		await(t, "three voters", 10*time.Second, c.members(3))
		c.kill(2)
		await(t, "the other node to hold", 5*time.Second, func() bool { return c.nodes[1].Lease().Valid })
		if l := c.nodes[0].Lease(); l.Valid {
			t.Error("the witness has a lease, too")
		}
		c.start(2)
		await(t, "the better node to hold again", 10*time.Second, func() bool { return c.nodes[2].Lease().Valid })
		c.kill(2)
		await(t, "the other node to hold", 5*time.Second, func() bool { return c.nodes[1].Lease().Valid })
		c.nodes[1].Self.SetEligible(false, "no carrier")
		await(t, "nobody to be eligible", 5*time.Second, func() bool {
			for _, m := range c.nodes[0].Status().Members {
				if m.Eligible {
					return false
				}
			}
			return true
		})
		c.nodes[1].Self.SetEligible(true, "")
		await(t, "a lease that counts", 5*time.Second, func() bool { return c.nodes[1].Lease().Valid })
	})
}

// TestNoQuorum: alone of three a node has no lease and takes no change, and says
// so for certain in two seconds.
func TestNoQuorum(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		h := c.form()
		c.kill((h + 1) % 3)
		c.kill((h + 2) % 3)
		await(t, "the lease to end", 2*time.Second, func() bool { return !c.nodes[h].Lease().Valid })
		await(t, "the leader to give up", 5*time.Second, func() bool { return c.nodes[h].Status().Role != "Leader" })
		start := time.Now()
		_, err := c.nodes[h].Propose(t.Context(), permit(1))
		var pe *ProposeError
		if !errors.As(err, &pe) || pe.Outcome != NotApplied || !errors.Is(err, ErrNoLeader) {
			t.Errorf("propose: %v", err)
		}
		if took := time.Since(start); took > proposeTimeout+200*ms {
			t.Errorf("propose took %v", took)
		}
		await(t, "status to say so", 3*time.Second, func() bool { return !c.nodes[h].Status().Quorum })
	})
}
