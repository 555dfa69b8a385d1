package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/internal/base/durable"
	"pen/state"
	"pen/state/standalone"
	"pen/test/lib/racedetector"
	"pen/test/lib/tier"
)

func TestNextStep(t *testing.T) {
	me := bootstrapPeer{Node: ident.ID{1}, index: 1}
	fresh := func(node byte, place int) bootstrapPeer {
		return bootstrapPeer{Node: ident.ID{node}, index: place}
	}
	part := fresh(9, 2)
	part.Formation = ident.ID{7}
	brings := fresh(3, 2)
	brings.State = true
	own := storage.NodeMeta{Node: ident.ID{1}, Promise: &storage.Promise{Formation: ident.ID{5}, Proposer: ident.ID{1}, Members: nil}}
	theirs := storage.NodeMeta{Node: ident.ID{1}, Promise: &storage.Promise{Formation: ident.ID{5}, Proposer: ident.ID{2}, Members: nil}}
	none := storage.NodeMeta{Node: ident.ID{1}}
	for _, c := range []struct {
		name   string
		p      storage.NodeMeta
		others []bootstrapPeer
		want   bootstrapStep
	}{
		{"alone of three", none, nil, stepWait},
		{"one is part of a cluster", none, []bootstrapPeer{part}, stepJoin},
		{"one is part of a cluster, others are not", none, []bootstrapPeer{fresh(2, 0), part}, stepJoin},
		{"also when this node has promised", theirs, []bootstrapPeer{part}, stepJoin},
		{"also when this node has proposed", own, []bootstrapPeer{part}, stepJoin},
		{"first of a majority", none, []bootstrapPeer{fresh(3, 2)}, stepPropose},
		{"not the first", none, []bootstrapPeer{fresh(2, 0)}, stepWait},
		{"not the first, but another brings a state", none, []bootstrapPeer{fresh(2, 0), brings}, stepWait},
		{"has promised", theirs, []bootstrapPeer{fresh(3, 2)}, stepWait},
		{"has begun to propose", own, nil, stepPropose},
	} {
		if got, _ := nextStep(me, c.p, c.others, 3); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
	bringer := me
	bringer.State = true
	if got, _ := nextStep(bringer, none, []bootstrapPeer{fresh(2, 0)}, 3); got != stepPropose {
		t.Errorf("who brings a state does not propose: %d", got)
	}
}

// TestNeverTwoClusters lets nodes bootstrap through cuts and restarts. Whatever
// happens, all that are part of a cluster are part of one.
func TestNeverTwoClusters(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for seed := range int64(60) {
		for _, n := range []int{2, 3, 5} {
			racedetector.BubbleOrSkip(t, func(t *testing.T) { formThroughFaults(t, seed, n) })
		}
	}
}

func formThroughFaults(t *testing.T, seed int64, n int) {
	net := memnet.New(seed)
	rng := rand.New(rand.NewSource(seed + 1000))
	var peers []netip.AddrPort
	for i := range n {
		peers = append(peers, memnet.Addr(i))
	}
	kept := make([]storage.NodeMeta, n)
	lives := make([]func(), n)
	wait := time.Duration(rng.Intn(3)) * 300 * ms // the whole of it would leave little to go wrong
	var mu sync.Mutex
	bootstrapped := map[ident.ID]int{}
	start := func(i int) {
		if kept[i].Node.IsZero() {
			kept[i].Node = ident.ID{byte(i + 1)}
		}
		host := net.Host(i, transport.Hello{Node: kept[i].Node, Boot: ident.New()})
		save := func(p storage.NodeMeta) error {
			mu.Lock()
			defer mu.Unlock()
			if host.Dead {
				return errors.New("dead")
			}
			kept[i] = p
			return nil
		}
		mu.Lock()
		p := kept[i]
		mu.Unlock()
		f := newBootstrap(memnet.Addr(i), peers, host, storage.NewMetaFile(p, save), 100*ms, slog.New(slog.DiscardHandler))
		f.fullListWait = wait
		ctx, cancel := context.WithCancel(context.Background())
		var all sync.WaitGroup
		all.Go(func() { f.serve(ctx) })
		all.Go(func() {
			if err := f.run(ctx); err == nil && f.meta.Load().BootstrapPending {
				mu.Lock()
				bootstrapped[f.meta.Load().Formation]++
				mu.Unlock()
			}
		})
		lives[i] = func() { mu.Lock(); host.Vanish(rng.Intn(2) == 0); mu.Unlock(); cancel(); all.Wait() }
	}
	net.Slow = 30
	for i := range n {
		for j := range n {
			net.Cut[[2]int{i, j}] = rng.Intn(2) == 0
		}
	}
	for i := range n {
		start(i)
	}
	for range 60 {
		time.Sleep(time.Duration(rng.Intn(200)) * ms)
		i, j := rng.Intn(n), rng.Intn(n)
		switch rng.Intn(3) {
		case 0:
			if lives[i] == nil {
				start(i)
			}
		case 1:
			if lives[i] != nil && rng.Intn(3) == 0 {
				lives[i]()
				lives[i] = nil
			}
		case 2:
			net.Mu.Lock()
			net.Cut[[2]int{i, j}] = !net.Cut[[2]int{i, j}]
			net.Mu.Unlock()
		}
	}
	net.Mu.Lock()
	clear(net.Cut)
	net.Mu.Unlock()
	for i := range n {
		if lives[i] == nil {
			start(i)
		}
	}
	time.Sleep(20 * time.Second)
	mu.Lock()
	formations := map[ident.ID]bool{}
	for i := range n {
		formations[kept[i].Formation] = true
	}
	if len(formations) != 1 || formations[ident.ID{}] {
		t.Errorf("seed %d, %d nodes: after all is well they are part of %d clusters: %v", seed, n, len(formations), kept)
	}
	mu.Unlock()
	for i := range n {
		lives[i]()
	}
	time.Sleep(10 * time.Second)
}

// withState gives a node the state of a single node, with one entry.
func (c *testCluster) withState(i, what int) {
	c.t.Helper()
	s, err := standalone.Open(c.path(i), slog.New(slog.DiscardHandler))
	if err != nil {
		c.t.Fatal(err)
	}
	if _, err := s.Propose(c.t.Context(), permit(what)); err != nil {
		c.t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		c.t.Fatal(err)
	}
}

// TestStateArrivesLast: two nodes without a state are ready before the one that
// has one. They wait for it.
func TestStateArrivesLast(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var log lockedBuffer
		c.log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelError}))
		c.withState(2, 7)
		c.start(0)
		c.start(1)
		time.Sleep(fullListWait / 2) // they have long met
		c.start(2)
		await(t, "the state of the single node everywhere", 10*time.Second, func() bool {
			for _, n := range c.nodes {
				if len(entries(n)) != 1 {
					return false
				}
			}
			return true
		})
		if got := log.String(); got != "" {
			t.Errorf("nothing was wrong, and the log says:\n%s", got)
		}
	})
}

// TestStateComesTooLate: a node that brings a state does not lose it to a cluster
// that was formed without. It says what can be done, and both ways work.
func TestStateComesTooLate(t *testing.T) {
	for _, way := range []string{"without it", "with it"} {
		t.Run(way, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.withState(2, 7)
				c.start(0)
				c.start(1)
				start := time.Now()
				<-c.nodes[0].Joined()
				if took := time.Since(start); took < fullListWait {
					t.Errorf("two of three formed a cluster after %v", took)
				}
				c.propose(c.holder(), 8)
				n := c.start(2)
				var err error
				select {
				case err = <-n.done:
				case <-time.After(10 * time.Second):
				}
				if err == nil {
					t.Fatal("the state was dropped without a word")
				}
				for _, want := range []string{c.path(2), "1 acl entries", "*.log", "*.snap", c.peers[0].Addr.Addr().String(), "cluster"} {
					if !strings.Contains(err.Error(), want) {
						t.Errorf("%q does not say %q", err, want)
					}
				}
				n.Close()
				c.nodes[2] = nil
				kept, _ := filepath.Glob(filepath.Join(c.path(2), "*.log"))
				if len(kept) == 0 {
					t.Fatal("the state was deleted")
				}
				want := permit(8)
				if way == "without it" {
					for _, f := range kept {
						if err := os.Remove(f); err != nil {
							t.Fatal(err)
						}
					}
				} else {
					want = permit(7)
					for i := range 2 {
						c.kill(i)
						if err := os.RemoveAll(filepath.Join(c.path(i), "cluster")); err != nil {
							t.Fatal(err)
						}
					}
					c.start(0)
					c.start(1)
				}
				c.start(2)
				await(t, "one state everywhere", 15*time.Second, func() bool {
					for _, n := range c.nodes {
						if e := entries(n); len(e) != 1 || e[0].Addr != want.Ops[0].(state.AppendACL).Entry.Addr {
							return false
						}
					}
					return true
				})
			})
		})
	}
}

// TestStateAfterCrash: the node that bootstraps dies between the beginning of the cluster and
// the moment at which its state is the cluster's.
func TestStateAfterCrash(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.withState(0, 7)
		d, err := storage.OpenDir(filepath.Join(c.path(0), "cluster"))
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(c.path(0), "cluster", storage.LogDir)
		log, err := storage.OpenLog(dir, storage.NewHealth(dir, quiet()), hclog.NewNullLogger()) // it is there before the metadata says so
		must(t, err)
		must(t, log.Close())
		n := d.Meta.Load()
		self := storage.Member{Node: n.Node, Addr: c.peers[0].Addr}
		f := newBootstrap(self.Addr, []netip.AddrPort{self.Addr}, nil, d.Meta, 0, slog.New(slog.DiscardHandler))
		f.standaloneState = &standaloneState{}
		if err := f.propose(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if err := f.meta.Update(func(n *storage.NodeMeta) { n.Heartbeat = c.hb }); err != nil {
			t.Fatal(err)
		}
		d.Close()
		c.start(0)
		await(t, "the state of the single node", 10*time.Second, func() bool { return len(entries(c.nodes[0])) == 1 })
		if !c.nodes[0].ImportedStandalone() || c.nodes[0].foundedEmpty() {
			t.Error("the node does not say that it brought its state")
		}
		await(t, "metadata that says so", 2*time.Second, func() bool { return !c.nodes[0].store.Meta.Load().ImportPending })
		c.kill(0)
		c.start(0)
		if c.nodes[0].bootstrap.standaloneState != nil {
			t.Error("the state of the single node is brought again")
		}
	})
}

// lastStep kills a node between two steps that it does to its disk: what is there
// then is kept, and nothing comes after it.
type lastStep struct {
	at      int // before this one; 0: never
	dir     string
	image   string        // what was there
	reached chan struct{} // closed when it is kept

	mu    sync.Mutex // held during a step
	steps []string
}

func newLastStep(t *testing.T, dir string, at int) *lastStep {
	return &lastStep{at: at, dir: filepath.Join(dir, "cluster"), image: filepath.Join(t.TempDir(), "image"), reached: make(chan struct{})}
}

// watch puts it under the disk of a node that does not run yet.
func (l *lastStep) watch(n *Node) {
	n.store.Disk.Wrap, n.store.Health.Inject, n.store.Snapshots = l.step, l.step, &dyingSnaps{n.store.Snapshots, l}
}

func (l *lastStep) step(op, path string, do func() error) error {
	if op == "create" || op == "sync" || op == "syncdir" || strings.HasSuffix(path, durable.TempSuffix) {
		return do() // to a process that is killed these make no difference
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.at > 0 && len(l.steps) == l.at {
		return errCrash
	}
	l.steps = append(l.steps, op+" "+filepath.Base(path))
	if len(l.steps) < l.at || l.at == 0 {
		return do()
	}
	if err := os.CopyFS(l.image, os.DirFS(l.dir)); err != nil {
		return err
	}
	close(l.reached)
	return errCrash
}

func (l *lastStep) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.steps)
}

// dyingSnaps has the steps of a snapshot, which are done by raft.
type dyingSnaps struct {
	raft.SnapshotStore
	last *lastStep
}

func (s *dyingSnaps) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, trans raft.Transport) (sink raft.SnapshotSink, err error) {
	err = s.last.step("begin", "snapshot", func() error {
		sink, err = s.SnapshotStore.Create(v, index, term, c, at, trans)
		return err
	})
	return &dyingSink{sink, s.last}, err
}

type dyingSink struct {
	raft.SnapshotSink
	last *lastStep
}

func (s *dyingSink) Close() error { return s.last.step("end", "snapshot", s.SnapshotSink.Close) }

// diedAt kills node i as it was at its last step, and starts it again.
func (c *testCluster) diedAt(i int, l *lastStep) {
	c.t.Helper()
	select {
	case <-l.reached:
	case <-time.After(10 * time.Second):
		c.t.Fatalf("no step %d after %q", l.at, l.steps)
	}
	n := c.nodes[i]
	c.nodes[i], c.opened = nil, nil // the next life has a good disk
	n.stop()
	<-n.done
	n.Close()
	must(c.t, os.RemoveAll(l.dir))
	must(c.t, os.Rename(l.image, l.dir))
	c.start(i)
}

// whole awaits that all nodes vote, have a holder, and know the same so many entries.
func (c *testCluster) whole(want int) {
	c.t.Helper()
	c.holder()
	await(c.t, "every node to vote", 10*time.Second, c.members(len(c.nodes)))
	await(c.t, fmt.Sprintf("the same %d entries everywhere", want), 10*time.Second, func() bool {
		for _, n := range c.nodes {
			if len(entries(n)) != want {
				return false
			}
		}
		return true
	})
}

// everyStep runs a test once without a last step, which returns how many there are,
// and once for each of them, in bubbles or in real time.
func everyStep(t *testing.T, in func(*testing.T, func(*testing.T)), f func(t *testing.T, at int) int) {
	steps := 0
	in(t, func(t *testing.T) { steps = f(t, 0) })
	for at := range steps {
		t.Run(fmt.Sprint("step ", at+1), func(t *testing.T) {
			in(t, func(t *testing.T) { f(t, at+1) })
		})
	}
}

// TestBootstrapDiesAtEveryStep: the others have promised, and may have joined. They get
// a leader when the node that bootstraps is back, and the state that it brings.
func TestBootstrapDiesAtEveryStep(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, brings := range []int{0, 1} {
		t.Run(fmt.Sprint("with a state of ", brings), func(t *testing.T) {
			everyStep(t, synctest.Test, func(t *testing.T, at int) int {
				c := newTestCluster(t, 3)
				last := newLastStep(t, c.path(0), at)
				c.opened = func(i int, n *Node) {
					if i == 0 {
						last.watch(n)
					}
				}
				if brings > 0 {
					c.withState(0, 7)
				}
				for i := range c.nodes {
					c.start(i)
				}
				if at > 0 {
					c.diedAt(0, last)
				}
				<-c.nodes[0].Joined()
				steps := last.count()
				c.whole(brings)
				c.propose(c.holder(), 8)
				c.whole(brings + 1)
				return steps
			})
		})
	}
}

// TestBootstrapThatForgot: what an older version left of a node that died between the
// term and the members, and was started again.
func TestBootstrapThatForgot(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range c.nodes {
			dir := filepath.Join(c.path(i), "cluster")
			must(t, os.MkdirAll(dir, 0o700))
			log, err := storage.OpenLog(filepath.Join(dir, storage.LogDir), storage.NewHealth(dir, quiet()), hclog.NewNullLogger())
			must(t, err)
			if i == 0 {
				must(t, log.SetUint64([]byte("CurrentTerm"), 1))
			}
			must(t, log.Close())
			b, err := storage.NodeMeta{Node: ident.New(), Heartbeat: c.hb, Formation: ident.ID{7}, Generation: 1}.Encode()
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dir, storage.NodeMetaName), b, 0o600))
		}
		for i := range c.nodes {
			c.start(i)
		}
		c.whole(0)
	})
}

// TestRecoveryDiesAtEveryStep: the next start goes on with it, alone, with the state.
func TestRecoveryDiesAtEveryStep(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	t.Parallel()
	everyStep(t, func(t *testing.T, f func(*testing.T)) { f(t) }, func(t *testing.T, at int) int {
		c := newTestCluster(t, 1)
		c.start(0)
		c.holder()
		c.propose(0, 7)
		c.kill(0)
		c.editMeta(0, func(p *storage.NodeMeta) {
			p.Generation, p.RecoverPending = transport.NextGeneration(p.Generation), true
		})
		last := newLastStep(t, c.path(0), at)
		c.opened = func(_ int, n *Node) { last.watch(n) }
		c.start(0)
		if at > 0 {
			c.diedAt(0, last)
		}
		<-c.nodes[0].Joined()
		steps := last.count()
		c.whole(1)
		if s := c.nodes[0].Status(); s.Generation != 2 {
			t.Errorf("generation %d, want 2", s.Generation)
		}
		c.propose(0, 8)
		return steps
	})
}

// TestJoinDiesAtEveryStep: a new node gets a snapshot and what comes after it.
func TestJoinDiesAtEveryStep(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	everyStep(t, synctest.Test, func(t *testing.T, at int) int {
		c := newTestCluster(t, 3)
		c.withState(0, 7)
		c.opened = func(_ int, n *Node) { n.bootstrap.fullListWait = 0 } // for the third one
		c.start(0)
		c.start(1)
		c.propose(c.holder(), 8)
		last := newLastStep(t, c.path(2), at)
		c.opened = func(_ int, n *Node) { last.watch(n) }
		c.start(2)
		if at > 0 {
			c.diedAt(2, last)
		}
		c.whole(2)
		return last.count()
	})
}
