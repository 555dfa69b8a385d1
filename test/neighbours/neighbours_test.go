//go:build linux

package neighbours

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

var (
	unpacked = flag.String("unpacked", "", "also run the slow rows, with the programs that ./unpack has put into this absolute directory")
	otherPen = flag.String("pen", "", "test the last release, given as its version, or the pen and penctl in this absolute directory")

	addresses = []netip.Addr{lab.VIP, lab.VIP6}
)

const patience = 30 * time.Second

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func TestNeighbours(t *testing.T) {
	rig.Slow(t)
	tier.NeedRoot(t)
	for _, r := range rows {
		if r.slow && *unpacked == "" {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			t.Parallel()
			newTrial(t, r).play()
		})
	}
}

// A trial runs a row on a node of a cluster, and on a control: a machine like it without pen.
type trial struct {
	row
	t             *testing.T
	node, control machine
	other         *lab.Node // the holder while node is not
	cluster       *lab.Cluster
	role          string
	draining      []net.Conn
}

func newTrial(t *testing.T, r row) *trial {
	for _, name := range append(r.programs, "ip", "nft") {
		tier.NeedProgram(t, name)
	}
	x := &trial{row: r, t: t, node: newMachine(t, 3), control: newMachine(t, 1)}
	x.other = x.node.lab.Nodes[1]
	if r.linkType != "" {
		if err := x.control.Host().IP("link add probe link eth1 type " + r.linkType + "\nlink del probe"); err != nil {
			t.Skipf("this kernel lacks the interface type: %v", err)
		}
	}
	var err error
	x.cluster, err = x.node.lab.NewCluster(rig.ChosenBin(t, *otherPen), "vip "+lab.VIP6.String()+"/64", "timing wan", "drain_timeout 1")
	must(t, err)
	t.Cleanup(func() {
		if p := x.cluster.Pen(x.node.Node); t.Failed() && p != nil {
			t.Logf("the log of %s:\n%s", x.node.Name, p.Log())
		}
	})
	return x
}

func (x *trial) play() {
	x.both(x.setup)
	must(x.t, x.cluster.Start(x.node.lab.Nodes...))
	defer x.watchForTwoHolders()()
	x.moveTo(x.other)
	x.operate("standby")

	x.both(x.stop)
	x.moveTo(x.node.Node)
	x.control.plainAddresses("replace")
	x.operate("holder")
	if x.closePort != "" {
		x.forgetPort()
	}

	x.both(x.stop)
	x.beginDrain()
	x.operate("draining")

	x.role = "stopped"
	x.control.plainAddresses("delete")
	x.stopPen()

	// As at a boot, the program comes first, with whatever it has saved.
	x.role = "booting"
	x.both(x.stop + "\n" + x.steps[0])
	must(x.t, x.cluster.Start(x.node.Node))
	x.moveTo(x.node.Node)
	x.stopPen()
}

// both runs a script on the control and on the node, and compares what it prints.
func (x *trial) both(script string) {
	x.t.Helper()
	if script == "" {
		return
	}
	x.t.Logf("%s %s: %.60q", time.Now().UTC().Format("15:04:05.000"), x.role, script)
	if err := x.compare(script); err != nil {
		x.t.Error(err)
	}
}

func (x *trial) compare(script string) error {
	script = "ROLE=" + x.role + "; " + script
	if diff := cmp.Diff(strings.Split(x.control.sh(script), "\n"), strings.Split(x.node.sh(script), "\n")); diff != "" {
		return fmt.Errorf("the output differs (-control +pen):\n%s", diff)
	}
	return nil
}

func (x *trial) await(what string, try func() error) {
	x.t.Helper()
	var err error
	poll.Until(x.t, patience, func() bool {
		err = try()
		return err == nil
	}, func() string { return fmt.Sprintf("%s: %s: %v", x.role, what, err) }, poll.Every(200*time.Millisecond))
}

// reorderTime lets pen move its address behind one that a network manager has added again. The manual
// allows 250 ms.
const reorderTime = time.Second

// operate runs the row's steps in a role.
func (x *trial) operate(role string) {
	x.role = role
	for _, step := range x.steps {
		x.both(step)
		if role != "standby" {
			x.control.plainAddresses("replace") // a network manager may have removed them
		}
		x.await("serve clients", func() error { return x.servedBy(nil) })
		if role == "holder" {
			x.moveTo(x.node.Node) // a firewall that closes all ports while it reloads may move the address
		}
		for _, c := range x.draining {
			if err := request(c); err != nil {
				x.t.Fatalf("a draining connection has ended: %v", err)
			}
		}
		if x.look != "" && x.compare(x.look) != nil {
			time.Sleep(reorderTime)
			x.both(x.look)
		}
	}
}

// servedBy returns an error unless both addresses are served through that node; nil: through any.
func (x *trial) servedBy(want *lab.Node) error {
	for _, a := range addresses {
		if _, got, err := x.node.lab.FetchAt(a, 0); err != nil {
			return err
		} else if want != nil && got != want {
			return fmt.Errorf("%s serves %s", got.Name, a)
		}
	}
	return nil
}

func (x *trial) moveTo(n *lab.Node) {
	x.t.Helper()
	x.await("move to "+n.Name, func() error {
		reply, _ := x.cluster.Ask(x.t.Context(), n, "cluster", "transfer", n.Addr.String()) // n may hold it already
		if err := x.servedBy(n); err != nil {
			return fmt.Errorf("%w; transfer: %s", err, reply)
		}
		return nil
	})
}

// forgetPort closes the service's port on the holder, and opens it again as doctor advises.
func (x *trial) forgetPort() {
	x.both(x.closePort)
	x.await("hand over because of the firewall", func() error { return x.servedBy(nil) })
	x.await("advise "+x.remedy, func() error {
		if said, _ := x.cluster.Ask(x.t.Context(), x.other, "doctor"); !strings.Contains(said, "mend: "+x.remedy) || strings.Contains(said, "cannot decide") {
			return fmt.Errorf("doctor says:\n%s", said)
		}
		return nil
	})
	x.both(x.remedy)
	x.moveTo(x.node.Node)
}

func (x *trial) beginDrain() {
	x.moveTo(x.node.Node)
	ctx, cancel := context.WithTimeout(x.t.Context(), patience)
	defer cancel()
	for _, a := range addresses {
		c, err := x.node.lab.Dial(ctx, "tcp", netip.AddrPortFrom(a, lab.Port).String())
		must(x.t, err)
		x.t.Cleanup(func() { c.Close() })
		must(x.t, request(c))
		x.draining = append(x.draining, c)
	}
	x.moveTo(x.other)
}

func request(c net.Conn) error {
	c.SetDeadline(time.Now().Add(patience))
	io.WriteString(c, "HEAD / HTTP/1.1\r\nHost: lab\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: http.MethodHead})
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// stopPen stops pen while the program runs, and requires the machine to equal the control.
func (x *trial) stopPen() {
	pen := x.cluster.Pen(x.node.Node)
	pen.Signal(syscall.SIGTERM)
	if status, ended := pen.Wait(patience); !ended || status != 0 {
		x.t.Fatalf("after TERM: ended %v, status %d", ended, status)
	}
	if strings.Contains(pen.Log(), "another machine claims an address") {
		x.t.Error("pen has reported a conflict, but no other machine on its segment has the addresses")
	}
	x.await("leave the machine as it was", func() error { return x.compare(kernelState) })
	x.await("serve clients", func() error { return x.servedBy(nil) })
}

// watchForTwoHolders asks for both addresses every 2 ms, until judge is called.
func (x *trial) watchForTwoHolders() (judge func()) {
	began, stop := time.Now(), make(chan struct{})
	arp, err := x.node.lab.Watch(1)
	must(x.t, err)
	arp.Rest(true)
	discovery, err := x.node.lab.Discover(stop)
	must(x.t, err)
	return func() {
		close(stop)
		arp.Stop()
		four, six := arp.Report(began, time.Now()), <-discovery
		if four.Doubles > 0 || len(four.Owners) == 0 || four.Err != nil {
			x.t.Errorf("ARP: two nodes answered %d questions; owners %v; error %v", four.Doubles, four.Owners, four.Err)
		}
		if six.Doubles() > 0 || len(six.Answers) == 0 || six.Err != nil {
			x.t.Errorf("neighbour discovery: two nodes answered %d questions; answers %v; error %v", six.Doubles(), six.Answers, six.Err)
		}
	}
}
