//go:build linux

package cloud

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// cluster is pen on the nodes of a provider.
type cluster struct {
	*provider
	*lab.Cluster
	translated bool // the provider delivers to the owner's own address
}

func start(p *provider, translated bool) *cluster {
	t := p.t
	pens, err := p.NewCluster(rig.Bin(t), "timing wan", "announce exec "+p.program)
	must(t, err)
	if translated {
		for _, n := range p.Nodes {
			rig.WriteFile(t, n.Dir, "pen.cfg", strings.Replace(pens.Config, "vip "+lab.VIP.String()+"/24\n", "", 1))
		}
	}
	must(t, pens.Start(p.Nodes...))
	t.Cleanup(func() {
		for _, n := range p.Nodes {
			if t.Failed() {
				t.Logf("%s said:\n%s", n.Name, pens.Pen(n).Log())
			}
		}
	})
	return &cluster{p, pens, translated}
}

// deliverByMAC makes the clients' packets go to the address's owner, whatever ARP says.
func (p *provider) deliverByMAC() {
	var macs []string
	for _, n := range p.Nodes {
		out, err := n.Run(p.t.Context(), "ip", "-brief", "link", "show", "eth0")
		must(p.t, err)
		macs = append(macs, strings.Fields(out)[2])
	}
	send := func(mac string) {
		if _, err := p.RunClient(p.t.Context(), "ip", "neigh", "replace", lab.VIP.String(), "lladdr", mac, "dev", "eth0"); err != nil && p.t.Context().Err() == nil {
			p.t.Error(err)
		}
	}
	send("02:00:00:00:00:01") // to nobody
	p.set(func() { p.deliver = func(node int) { send(macs[node-1]) } })
}

func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	poll.Until(c.t, 90*time.Second, ok, what)
}

func (c *cluster) says(node int, command, want string) bool {
	out, _ := c.Ask(c.t.Context(), c.Nodes[node-1], strings.Fields(command)...)
	return strings.Contains(out, want)
}

func (c *cluster) serves(node int, at netip.Addr) bool {
	_, through, _ := c.FetchAt(at, 1)
	return through == c.Nodes[node-1]
}

// served waits until the provider's choice, which is not the node except, holds the address and
// serves clients.
func (c *cluster) served(except int) (owner int) {
	c.t.Helper()
	c.eventually("clients are served", func() bool {
		c.set(func() { owner = c.owner })
		if owner == 0 || owner == except {
			return false
		}
		at := lab.VIP
		if c.translated {
			at = c.Nodes[owner-1].Addr
		}
		return c.serves(owner, at) && c.says(owner, "cluster", "holder "+c.Nodes[owner-1].Name)
	})
	return owner
}

func TestFloatingIPFollowsTheHolder(t *testing.T) {
	rig.Slow(t)
	h := &hetzner{ip: lab.VIP.String(), locked: true}
	p := newHetzner(t, h)
	p.deliverByMAC()
	c := start(p, false)
	c.eventually("doctor names the failure", func() bool { return c.says(1, "doctor", "HTTP 423: locked") })
	p.set(func() { h.locked = false })
	first := c.served(0)

	// A former holder's request arrives late. The node that it names must not answer.
	late := first%3 + 1
	p.set(func() { p.owner = late; p.deliver(late) })
	if c.serves(late, lab.VIP) {
		t.Error("a standby answers")
	}
	if got := c.served(late); got != first {
		t.Fatalf("node %d has the address, want the holder %d", got, first)
	}
	c.eventually("the second take is counted", func() bool { return c.says(first, "counters", "announce_retakes 1") })

	// In a planned move the old holder serves until the provider has finished.
	c.eventually("the node that met the lock has recovered", func() bool { return !c.says(first, "cluster", " no: ") })
	p.set(func() { p.delay = 3 * time.Second })
	if !c.says(first, "cluster transfer "+p.Nodes[late-1].Name, "") {
		t.Fatal("no transfer")
	}
	c.eventually("the successor has asked", func() (moving bool) { p.set(func() { moving = p.moving }); return moving })
	if _, _, err := c.Fetch(1); err != nil {
		t.Errorf("while the provider moves the address: %v", err)
	}
	second := c.served(first)

	p.set(func() { p.delay = 0 })
	c.Pen(p.Nodes[second-1]).Signal(syscall.SIGKILL)
	c.served(second)
}

func TestElasticIPWithoutVIP(t *testing.T) {
	rig.Slow(t)
	p := newAWS(t)
	c := start(p, true)
	first := c.served(0)
	if standby := first%3 + 1; c.serves(standby, p.Nodes[standby-1].Addr) {
		t.Error("a standby serves")
	}
	if !c.says(first, "cluster json", `"held": true`) || c.says(first%3+1, "cluster json", `"held": true`) {
		t.Error("address.held is not true on exactly the holder")
	}
	if c.says(first, "cluster", "\naddress: ") {
		t.Error("the holder warns about a fence that it does not need")
	}
	holder := c.Pen(p.Nodes[first-1])
	holder.Signal(syscall.SIGTERM)
	c.served(first)
	if status, ended := holder.Wait(rig.Patience); !ended || status != 0 {
		t.Errorf("the old holder: ended %v, status %d", ended, status)
	}
}

// A take that went on after a crash could undo the successor's.
func TestProgramEndsWithPen(t *testing.T) {
	rig.Slow(t)
	p := newAWS(t)
	p.program = filepath.Join(p.Dir, "slow")
	must(t, rig.WriteProgram(p.program, []byte("#!/bin/sh\n[ $1 = take ] || exit 1\necho $$ >pid\nexec sleep 600\n")))
	c := start(p, true)
	var pid int
	c.eventually("a take runs", func() bool {
		for _, n := range p.Nodes {
			text, _ := os.ReadFile(filepath.Join(n.Dir, "pid"))
			if _, err := fmt.Sscan(string(text), &pid); err == nil {
				c.Pen(n).Signal(syscall.SIGKILL)
				return true
			}
		}
		return false
	})
	c.eventually("the program has ended", func() bool {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		return len(line) == 0
	})
}
