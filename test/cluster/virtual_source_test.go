//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// peerPort is where tellPeers listens.
const peerPort = 7700

// tellPeers lets the first server greet each connection, and answer each datagram, with the
// sender's address.
func (s *suite) tellPeers(t *testing.T) {
	var ln net.Listener
	var packets net.PacketConn
	at := netip.AddrPortFrom(s.Servers[0].Addr, peerPort).String()
	must(t, s.OnServers(func() (err error) {
		if ln, err = net.Listen("tcp", at); err == nil {
			packets, err = net.ListenPacket("udp", at)
		}
		return err
	}))
	var serving sync.WaitGroup
	t.Cleanup(func() { ln.Close(); packets.Close(); serving.Wait() })
	serving.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(6 * rig.Patience))
				fmt.Fprintln(c, c.RemoteAddr())
				io.Copy(io.Discard, c)
			}()
		}
	})
	serving.Go(func() {
		b := make([]byte, 100)
		for _, from, err := packets.ReadFrom(b); err == nil; _, from, err = packets.ReadFrom(b) {
			packets.WriteTo([]byte(from.String()), from)
		}
	})
}

// A client that is still queued when the address moves gets its server from the draining node, and
// from the virtual address. Until it has left, the new holder counts it against the server's max.
func TestDrainingNodeConnectsFromTheVirtualSource(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, "service db", "source "+backVIP, "queue 5", "queue_timeout 120s",
		fmt.Sprint("listen ", peerPort), fmt.Sprint("server 0 address 10.0.1.1 port ", peerPort, " max 1"))
	s.tellPeers(t)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	a := s.holder(t)
	b := s.others(a)[0]
	connect := func() net.Conn {
		c, err := s.Connect(netip.AddrPortFrom(lab.VIP, peerPort).String(), rig.Patience)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	isServed := func(who string, c net.Conn) {
		t.Helper()
		c.SetReadDeadline(time.Now().Add(rig.Patience))
		if line, err := bufio.NewReader(c).ReadString('\n'); !strings.HasPrefix(line, backVIP+":") {
			t.Fatalf("%s: the server sees %q, %v; want %s", who, line, err, backVIP)
		}
	}
	isQueuedAt := func(n *lab.Node) {
		t.Helper()
		poll.Until(t, rig.Patience, func() bool { return strings.Contains(s.ask(t, n, "service", "db", "counters"), "\nqueue_clients 1\n") }, func() string {
			return fmt.Sprintf("no client is queued at %s:\n%s", n.Name, s.ask(t, n, "service", "db", "counters"))
		})
	}
	first := connect()
	isServed("before the move", first)
	second := connect()
	isQueuedAt(a)
	s.moveTo(b)
	s.awaitDrain(a, 2)
	third := connect()
	isQueuedAt(b)
	first.Close()
	isServed("queued at the draining node", second)
	isQueuedAt(b)
	second.Close()
	isServed("queued at the new holder", third)
}

func TestFlowsOutliveTheirHolder(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, surviving("voice", peerPort, "protocol udp", "idle_timeout 600")...)
	s.tellPeers(t)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	seenAs := map[*net.UDPConn]string{}
	for client := range 8 {
		flow, err := s.Packets(client, peerPort)
		must(t, err)
		defer flow.Close()
		if seenAs[flow] = askDatagram(flow, rig.Patience); !strings.HasPrefix(seenAs[flow], backVIP+":") {
			t.Fatalf("the server sees %s, want %s", seenAs[flow], backVIP)
		}
	}
	for _, d := range []departure{byPowerCut, byTransfer, byFreeze, byKill} {
		s.outlive(t, d, len(seenAs), func() error {
			for flow, want := range seenAs {
				if got := askDatagram(flow, rig.Patience); got != want {
					return fmt.Errorf("the server sees %s, before %s", got, want)
				}
			}
			return nil
		})
	}
}
