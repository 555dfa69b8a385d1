//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestHolderWithoutServers: a holder that is cut off from the servers gives the address
// to a node that is not, and does not take it before it reaches them.
func TestHolderWithoutServers(t *testing.T) {
	s := begin(t)
	first := s.holder(t)
	s.on(t, first, "ip link set eth1 down")
	s.gives(t, first, "transfer: reaches no server of service default; ")
	s.shows(t, first, "no: reaches no server of service default")
	s.on(t, first, "ip link set eth1 up")
	s.well(t)
}

// TestStandbyWithoutServers: a node that stands by finds out that it is cut off from the servers,
// and does not take over where another can.
func TestStandbyWithoutServers(t *testing.T) {
	rig.Slow(t)
	s := begin(t)
	first := s.holder(t)
	cut, other := s.others(first)[0], s.others(first)[1]
	must(t, cut.BackDown(lab.Lost))
	poll.Until(t, time.Minute, func() bool {
		return strings.Contains(s.ask(t, cut, "cluster"), "no: reaches no server of service default")
	}, func() string { return fmt.Sprintf("%s does not know it:\n%s", cut.Name, s.ask(t, cut, "cluster")) })
	s.Pen(first).Signal(syscall.SIGKILL)
	if got := s.holder(t); got != other {
		t.Errorf("%s has taken over, want %s:\n%s", got.Name, other.Name, s.ask(t, other, "cluster"))
	}
	must(t, cut.BackUp(lab.Lost))
	s.restart(t)
	s.well(t)
}

// TestHolderWithoutClients: the same for the network of the clients, where the nodes talk
// to each other by another one.
func TestHolderWithoutClients(t *testing.T) {
	s := prepare(t)
	for _, n := range s.Nodes {
		apart := strings.Replace(s.Config, "peers 10.0.0.11 10.0.0.12 10.0.0.13", "peers 10.0.1.11 10.0.1.12 10.0.1.13", 1)
		must(t, os.WriteFile(filepath.Join(n.Dir, "pen.cfg"), []byte(apart), 0o644))
	}
	must(t, s.Start(s.Nodes...))
	first := s.holder(t)
	s.stays(t, first) // the others see it there

	must(t, s.Partition(lab.Side{Nodes: []*lab.Node{first}}, lab.Side{Nodes: s.others(first), Clients: true}))
	s.gives(t, first, "transfer: reaches no client on eth0; ")
	s.shows(t, first, "no: reaches no client on eth0")
	must(t, s.Heal())
	why := "?"
	poll.Expect(t, 30*time.Second, func() bool { _, why = s.agreed(t.Context()); return why == "" }, func() string {
		return fmt.Sprintf("the cluster is not well: %s", why)
	})
}

// TestClientsWaitASecondForServers: from the moment at which the holder is cut off from the
// servers, whatever it notices of that, to the first client that is served by another node. Each
// time is that of a new cluster, since addresses that have moved for such a reason rest for a
// minute.
func TestClientsWaitASecondForServers(t *testing.T) {
	rig.NeedRoot(t)
	rig.Long(t, rig.MeasuresTime)
	for _, f := range []lab.BackFault{lab.Lost, lab.Unwired, lab.Switched} {
		var waits []time.Duration
		for range pick(1, 7) {
			t.Run(f.String(), func(t *testing.T) { waits = append(waits, waitWithoutServers(t, f)) })
		}
		slices.Sort(waits)
		t.Logf("%s: median %v, worst %v of %d", f, waits[len(waits)/2], waits[len(waits)-1], len(waits))
	}
}

func waitWithoutServers(t *testing.T, f lab.BackFault) time.Duration {
	s := begin(t)
	first := s.holder(t)
	w, err := s.Watch(clients)
	must(t, err)
	defer w.Stop()
	time.Sleep(time.Second) // clients are served
	from := time.Now()
	must(t, first.BackDown(f))
	poll.Until(t, 30*time.Second, func() bool { _, n, err := s.Fetch(0); return err == nil && n != first }, func() string {
		return fmt.Sprintf("%s keeps the address:\n%s", first.Name, s.ask(t, first, "cluster"))
	})
	r := w.Report(from, time.Now())
	must(t, r.Err)
	if r.Gap > gapLimit {
		t.Errorf("%s: nobody was served for %v\n%v", f, r.Gap, r)
	}
	s.shows(t, first, "transfer: reaches no server of service default; ")
	return r.Gap
}

// gives waits until clients are answered through another node, and looks at why.
func (s *suite) gives(t testing.TB, first *lab.Node, why string) {
	t.Helper()
	poll.Until(t, 60*time.Second, func() bool {
		_, _, _ = s.Fetch(0) // nobody looks at servers that no client wants
		return strings.Contains(s.ask(t, first, "cluster"), why)
	}, func() string { return fmt.Sprintf("%s keeps the address:\n%s", first.Name, s.ask(t, first, "cluster")) })
	s.shows(t, first, why+s.holder(t).Name+" does")
}

// shows waits until the table of a node has that.
func (s *suite) shows(t testing.TB, n *lab.Node, want string) {
	t.Helper()
	poll.Expect(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, n, "cluster"), want) }, func() string {
		return fmt.Sprintf("%s does not show %q:\n%s", n.Name, want, s.ask(t, n, "cluster"))
	})
}
