package cluster

import (
	"fmt"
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
	"pen/internal/durable"
	"pen/test/racedetector"
)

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
