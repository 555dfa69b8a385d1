package holder

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"pen/cluster"
)

// listNode is a node of which only the addresses matter. They are named by letters.
type listNode struct {
	addressList
	down   bool
	report cluster.Addresses
}

type listCluster struct {
	t      *testing.T
	nodes  []*listNode
	holder int
	now    time.Time
}

func addrs(letters string) (all []netip.Addr) {
	for _, c := range []byte(letters) {
		all = append(all, netip.AddrFrom4([4]byte{10, 0, 0, c}))
	}
	return all
}

func letters(all []netip.Addr) (s string) {
	for _, a := range all {
		s += string(rune(a.As4()[3]))
	}
	return s
}

// newListCluster starts three nodes with the same file; the first is the holder.
func newListCluster(t *testing.T, file string) *listCluster {
	c := &listCluster{t: t, nodes: make([]*listNode, 3), now: time.Now()}
	for i := range c.nodes {
		c.start(i, file)
	}
	c.want("//", "")
	return c
}

func (c *listCluster) start(n int, file string) {
	c.nodes[n] = &listNode{}
	c.reload(file, n)
}

// reload has the nodes read a file and put it in force.
func (c *listCluster) reload(file string, nodes ...int) {
	for _, n := range nodes {
		c.nodes[n].setFile(addrs(file))
		c.nodes[n].setOwn(addrs(file))
	}
}

// want lets the nodes exchange reports, and compares what each one lacks and what nobody holds.
func (c *listCluster) want(lacking, unheld string) {
	c.t.Helper()
	var lacks [3]any
	for range 3 {
		for self, n := range c.nodes {
			var members []cluster.MemberStatus
			for i, o := range c.nodes {
				members = append(members, cluster.MemberStatus{Self: i == self, Alive: !o.down, Holding: i == c.holder && !o.down, Addresses: o.report})
			}
			if lacks[self] = ""; !n.down {
				n.report = n.update(members, c.now)
				_, some := n.count()
				lacks[self] = letters(some)
			}
		}
	}
	if got := fmt.Sprintf("%s/%s/%s", lacks[:]...); got != lacking {
		c.t.Errorf("the nodes lack %s, want %s", got, lacking)
	}
	if got := letters(c.nodes[c.holder].report.Unheld); got != unheld {
		c.t.Errorf("nobody holds %q, want %q", got, unheld)
	}
}

func TestNodeThatMissedANewAddress(t *testing.T) {
	c := newListCluster(t, "a")
	c.nodes[2].down = true
	c.reload("ab", 0, 1)
	c.want("//", "")
	c.start(2, "a")
	c.want("//b", "")
	if total, _ := c.nodes[2].count(); total != 2 {
		t.Errorf("it counts %d addresses, want 2", total)
	}

	// It takes over because no other node can, and does not forget.
	c.nodes[0].down, c.nodes[1].down, c.holder = true, true, 2
	c.want("//b", "b")
	c.start(1, "ab")
	c.want("//b", "b")
	c.reload("ab", 2)
	c.want("//", "")
}

func TestNodeThatMissedARemoval(t *testing.T) {
	c := newListCluster(t, "ab")
	c.nodes[2].down = true
	c.reload("a", 0, 1)
	c.want("//", "")
	c.start(2, "ab")
	c.want("//", "b") // no reason to prefer that node
}

func TestHolderThatRestartsWithAnOldFile(t *testing.T) {
	c := newListCluster(t, "ab")
	c.start(0, "a")
	c.want("b//", "b")
}

func TestRestartedHolderIgnoresARemovedAddress(t *testing.T) {
	c := newListCluster(t, "ab")
	c.nodes[2].down = true
	c.reload("a", 0, 1)
	c.want("//", "")
	c.nodes[2].down = false // it was only cut off
	c.want("//", "b")
	c.start(0, "a")
	c.want("//", "b")
}

func TestAddressRemovedByRestarts(t *testing.T) {
	c := newListCluster(t, "ab")
	c.start(1, "a")
	c.start(2, "a")
	c.want("/b/b", "")
	c.nodes[0].down, c.holder = true, 1
	c.want("/b/b", "b")
	c.start(0, "a")
	c.want("//", "")
}

// The nodes put a reloaded file in force one after the other, in any order.
func TestReloadIsNoFault(t *testing.T) {
	for first := range 3 {
		c := newListCluster(t, "a")
		for _, file := range []string{"ab", "b", "c"} {
			for _, n := range c.nodes {
				n.setFile(addrs(file))
				c.want("//", "")
			}
			for i := range c.nodes {
				c.reload(file, (first+i)%3)
				c.now = c.now.Add(time.Second)
				c.want("//", "")
			}
		}
	}
}

func TestAddressThatStaysInTheFileIsLacking(t *testing.T) {
	c := newListCluster(t, "ab")
	c.start(1, "a")
	c.start(2, "a")
	c.nodes[1].setFile(addrs("ab")) // not in force while the third node lacks it
	c.want("//b", "")
	c.now = c.now.Add(2 * switchGrace)
	c.want("/b/b", "")
}
