//go:build linux

package process

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/names"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// round waits until the name was asked for again since now, twice, so that what came
// of the first is known.
func round(t *testing.T, n *names.Server) {
	t.Helper()
	for range 2 {
		before := n.Asked()
		// A and AAAA
		poll.Until(t, rig.Patience, func() bool { return n.Asked() > before+1 }, "the name is not asked for again")
	}
}

// A name of the command line that is gone, or has moved, is no matter of a reload.
func TestReloadWithoutANameOfTheCommandLine(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	conn, err := net.ListenPacket("udp", d.block.Addr(9, 53))
	rig.Need(t, err == nil, "a name server's port")
	names := rig.NewNameServer(t, conn)
	a, b := d.block.Host(11), d.block.Host(12)
	names.Say(a)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 7\n")
	resolver := rig.WriteFile(t, d.dir, "resolv.conf", "nameserver "+d.block.Host(9)+"\noptions timeout:1 attempts:1\n")
	args := append([]string{"-m", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, resolver, rig.Pen(t)},
		d.expand(rig.AsRoot("-f", "-C", d.control, "-F", conf, "{listen}", "www.example.test:9001"))...)
	d.Process = rig.StartCmd(t, d.dir, exec.Command("unshare", args...))
	d.answers()
	names.Say()
	rig.WriteFile(t, d.dir, "conf", "blacklist 8\n")
	if got := d.ask("reload"); got != "- blacklist 7\n+ blacklist 8\n" {
		t.Errorf("without the name: %q", got)
	}
	names.Say(b)
	if got := d.ask("reload"); got != "" {
		t.Errorf("without a change: %q", got)
	}
	contains(t, "servers", d.ask("servers"), "0 addr "+a+" port 9001 ")
	rig.WriteFile(t, d.dir, "conf", "blacklist 8\nserver 1 address gone.example.test port 1\n")
	names.Say()
	contains(t, "a name of the file", d.ask("reload"), "error: "+conf+":2:1: ", "gone.example.test")
}

// The process has a network of its own, in which a name leads to an address of its machine.
func TestANameThatLeadsToPenIsNoServer(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	d.control = filepath.Join(d.dir, "ctl") // a TCP port would be in the other namespace
	conf := rig.WriteFile(t, d.dir, "conf", "listen 8080\nserver loop www:8080\nserver other www:8081\n")
	hosts := rig.WriteFile(t, d.dir, "hosts", "192.0.2.1 www\n")
	const enter = `mount --bind "$0" /etc/hosts && ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"`
	args := append([]string{"-mn", "sh", "-c", enter, hosts, rig.Pen(t)}, rig.AsRoot("-f", "-C", d.control, "-F", conf)...)
	d.Process = rig.StartCmd(t, d.dir, exec.Command("unshare", args...))
	d.answers()
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("servers"), "1 addr 192.0.2.1 port 8081 ") }, "the other port is not used")
	contains(t, "pen's own port", d.ask("server loop"), "why unresolved")
	d.logs("192.0.2.1:8080 is pen's own listener")
}

// TestNamesOfServersAreLookedUpAgain: with a name server of its own, a process moves a
// server to the address that its name has, lets the connections that stand go on, and
// keeps what it has when there is no answer.
func TestNamesOfServersAreLookedUpAgain(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	d := place(t)
	conn, err := net.ListenPacket("udp", d.block.Addr(9, 53))
	rig.Need(t, err == nil, "a name server's port")
	names := rig.NewNameServer(t, conn)
	a, b := d.block.Host(11), d.block.Host(12)
	rig.NewBackend(t, "a", net.JoinHostPort(a, "9001"))
	second := rig.NewBackend(t, "b", net.JoinHostPort(b, "9001"))
	names.Say(a)
	conf := rig.WriteFile(t, d.dir, "conf", "blacklist 0\nserver 0 address www.example.test port 9001\nresolve 1\n")
	resolver := rig.WriteFile(t, d.dir, "resolv.conf", "nameserver "+d.block.Host(9)+"\noptions timeout:1 attempts:1\n")
	// The process sees another /etc/resolv.conf than everybody else.
	args := append([]string{"-m", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, resolver, rig.Pen(t)},
		d.expand(rig.AsRoot("-f", "-C", d.control, "-F", conf, "{listen}"))...)
	d.Process = rig.StartCmd(t, d.dir, exec.Command("unshare", args...))
	d.answers()

	stays := d.hold(1)
	if got := d.fetch(1); got != "a" {
		t.Errorf("at first: got %q, want a", got)
	}
	names.Say(b)
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("servers"), "0 addr "+b+" port 9001 ") }, func() string {
		return fmt.Sprintf("the server has not moved: %s", d.ask("servers"))
	})
	if got := d.fetch(1); got != "b" {
		t.Errorf("a known client, after the move: got %q, want b", got)
	}
	if got, err := stays.Say("still there"); err != nil || got == "" {
		t.Errorf("the connection that stood: got %q, %v", got, err)
	}
	names.Say(a, b)
	round(t, names)
	contains(t, "both addresses", d.ask("servers"), "0 addr "+b+" port 9001 ")
	names.Say()
	round(t, names)
	contains(t, "no such name", d.ask("servers"), "0 addr "+b+" port 9001 ")
	if got := d.fetch(1); got != "b" {
		t.Errorf("without the name: got %q, want b", got)
	}
	counters := d.ask("counters")
	contains(t, "counters", counters, "names_moved 1\n")
	if strings.Contains(counters, "names_failed 0\n") {
		t.Errorf("no look-up has failed:\n%s", counters)
	}
	const stale = "does not resolve; a working server keeps its address"
	if log := d.logs(stale, "server has another address"); strings.Count(log, stale) != 1 {
		t.Errorf("log:\n%s", log)
	}

	// The server ends too, and another program gets its address.
	second.Stop()
	d.wantReply("health tcp", "")
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("servers"), "why unresolved") }, func() string {
		return fmt.Sprintf("the server has kept its address: %s", d.ask("servers"))
	})
	second.Start()
	round(t, names)
	contains(t, "the next owner", d.ask("servers"), "why unresolved")
	names.Say(a)
	poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("servers"), "state up") }, "the server does not return")
	if got := d.fetch(1); got != "a" {
		t.Errorf("with the name back: got %q, want a", got)
	}
	d.wantReply("no resolve", "")
	d.wantReply("resolve", "off\n")
}
