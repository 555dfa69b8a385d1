//go:build linux

package cluster

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// long is the form that takes its time.
var long = os.Getenv("PEN_E2E") == "long"

var faultRounds = flag.Int("rounds", 20, "how often the long form of TestFaults takes each fault")

// pick is the one value or the other.
func pick[T any](short, whole T) T {
	if long {
		return whole
	}
	return short
}

// clients is how many look on.
const clients = 200

// suite is a cluster under test.
type suite struct {
	*lab.Lab
	*lab.Cluster
	t testing.TB
}

// begin builds a lab with a cluster in it that serves. Without the hash only the
// replicated table can tell where a client belongs.
func begin(t testing.TB, more ...string) *suite {
	t.Helper()
	s := prepare(t, append([]string{"no hash"}, more...)...)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	return s
}

// prepare builds the lab and writes the files.
func prepare(t testing.TB, more ...string) *suite {
	t.Helper()
	return prepareOf(t, lab.Config{}, more...)
}

func prepareOf(t testing.TB, size lab.Config, more ...string) *suite {
	t.Helper()
	rig.NeedRoot(t)
	if test, ok := t.(*testing.T); ok {
		rig.ParallelUnlessLong(test)
		size.Timing = rig.Timing(test)
	}
	bin := rig.Bin(t)
	l, err := lab.New(size)
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	c, err := l.NewCluster(bin, more...)
	must(t, err)
	s := &suite{l, c, t}
	t.Cleanup(func() {
		if t.Failed() {
			s.dumpLogs(t)
		}
	})
	return s
}

// dumpLogs shows what the nodes have said, for who has to find out.
func (s *suite) dumpLogs(t testing.TB) {
	for _, n := range s.Nodes {
		if p := s.Pen(n); p != nil {
			t.Logf("%s said:\n%s", n.Name, p.Log())
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// holder is the node that clients are answered through.
func (s *suite) holder(t testing.TB) *lab.Node {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	n, err := s.Holder(ctx)
	must(t, err)
	return n
}

// others are all nodes but one.
func (s *suite) others(n *lab.Node) []*lab.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(o *lab.Node) bool { return o == n })
}

// ask gives a command to a node.
func (s *suite) ask(t testing.TB, n *lab.Node, words ...string) string {
	t.Helper()
	text, err := s.Ask(t.Context(), n, words...)
	must(t, err)
	return strings.TrimSpace(text)
}

// well waits until all nodes say that all of them are there and that the same one
// holds the address, and that is the one that clients are answered through.
func (s *suite) well(t testing.TB) {
	t.Helper()
	why := "?"
	poll.Until(t, 30*time.Second, func() bool {
		var holder string
		if holder, why = s.agreed(t.Context()); why != "" {
			return false
		}
		// A holder by fallback may give way to a longer log between the two looks.
		if got := s.holder(t); !strings.HasPrefix(holder, got.Addr.String()) {
			why = fmt.Sprintf("clients are answered through %s, and status says that %s holds the address", got.Name, holder)
		}
		return why == ""
	}, func() string { return fmt.Sprintf("the cluster is not well: %s", why) })
}

// restart starts what has ended.
func (s *suite) restart(t testing.TB) {
	t.Helper()
	for _, n := range s.Nodes {
		if s.Pen(n).Ended() {
			must(t, s.Start(n))
		}
	}
}

// introduceClients returns when every client of w has been answered, and the standbys have had time to
// learn its server. A report counts only clients that were answered before its start.
func introduceClients(t testing.TB, w *lab.Watch) {
	t.Helper()
	must(t, w.Round())
	time.Sleep(500 * time.Millisecond)
}
