//go:build linux

package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// passing returns the lines of a service that passes a port on to the first server.
func passing(name string, port int, more ...string) []string {
	return append(append([]string{"service " + name}, more...), fmt.Sprint("listen ", port), fmt.Sprint("server 0 address 10.0.1.1 port ", port))
}

// keptByAMove starts the nodes, opens streams and moves the addresses away from them.
func (s *suite) keptByAMove() (set *streams.Set, draining, holder *lab.Node) {
	s.t.Helper()
	must(s.t, s.Start(s.Nodes...))
	s.well(s.t)
	draining = s.holder(s.t)
	holder = s.others(draining)[0]
	set, count := s.openStreams(lab.VIP)
	s.moveTo(holder)
	s.awaitDrain(draining, count)
	s.intact("after the move", set)
	return set, draining, holder
}

func TestDrainAcrossReloadsOfTheAddresses(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, passing("long", drainPort)...)
	set, _, b := s.keptByAMove()
	for i, lines := range [][]string{{"vip 10.0.0.20/24"}, nil} {
		s.writeFiles(lines...)
		for _, n := range s.Nodes {
			s.ask(t, n, "reload")
		}
		poll.Until(t, rig.Patience, func() bool { return strings.Count(s.Pen(b).Log(), "virtual addresses changed") > i }, "the addresses stay the same")
		s.intact(fmt.Sprint("after a reload with ", lines), set)
	}
}

// The second command comes while the addresses are on their way, often to the node that it drains.
func TestDrainOfTwoNodesAtOnce(t *testing.T) {
	rig.Slow(t)
	s := streaming(t, 3)
	a := s.holder(t)
	b, c := s.others(a)[0], s.others(a)[1]
	set, count := s.openStreams(lab.VIP)
	s.ask(t, a, "cluster", "drain", a.Name)
	s.ask(t, a, "cluster", "drain", b.Name)
	s.awaitLog(c, "taking the addresses")
	s.awaitDrain(a, count)
	s.intact("after both moves", set)
}

func TestDrainInAChroot(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 2, passing("long", drainPort)...)
	s.startInChroots(t)
	s.keptByAMove()
}

func TestDrainOfTransparentConnections(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 2, passing("long", drainPort, "transparent")...)
	_, err := s.RunServers(t.Context(), "ip", "route", "add", "default", "via", backVIP)
	must(t, err)
	for _, n := range s.Nodes {
		s.prepareTransparent(t, n, rig.Pen(t))
	}
	s.keptByAMove()
}

// A client's connections count on whichever node they are. The last of them has been closed by the
// server and by pen, and only the draining node's kernel still has its data.
func TestClientLimitAndUnsentDataAcrossADrain(t *testing.T) {
	rig.Slow(t)
	const size = 400_000 // more than the client's buffer, less than both
	s := prepareSurvival(t, 2, append(passing("db", peerPort, "client_conn_max 1"), passing("file", peerPort+1)...)...)
	s.tellPeers(t)
	var ln net.Listener
	must(t, s.OnServers(func() (err error) { ln, err = net.Listen("tcp", fmt.Sprint("10.0.1.1:", peerPort+1)); return err }))
	defer ln.Close()
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			c.Write(make([]byte, size))
			c.Close()
		}
	}()
	must(t, s.Start(s.Nodes...))
	s.well(t)
	a := s.holder(t)
	connect := func(port uint16) (net.Conn, error) {
		c, err := s.Connect(netip.AddrPortFrom(lab.VIP, port).String(), rig.Patience)
		if err == nil {
			t.Cleanup(func() { c.Close() })
			c.SetDeadline(time.Now().Add(6 * rig.Patience))
		}
		return c, err
	}
	greeted := func() (net.Conn, error) {
		c, err := connect(peerPort)
		if err == nil {
			_, err = bufio.NewReader(c).ReadString('\n')
		}
		return c, err
	}
	first, err := greeted()
	must(t, err)
	download, err := connect(peerPort + 1)
	must(t, err)
	must(t, download.(*net.TCPConn).CloseWrite())

	s.moveTo(s.others(a)[0])
	s.awaitDrain(a, 2)
	if _, err := greeted(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client's second connection gets %v, want a reset", err)
	}
	first.Close()
	s.awaitDrain(a, 1)
	poll.Expect(t, rig.Patience, func() bool { _, err = greeted(); return err == nil }, func() string {
		return fmt.Sprintf("after its first connection has ended, the client gets %v", err)
	})
	if n, err := io.Copy(io.Discard, download); n != size || err != nil {
		t.Errorf("the download has %d of %d bytes: %v", n, size, err)
	}
	s.awaitLog(a, "the drain has ended with its last connection")
}
