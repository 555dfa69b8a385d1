//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// The nodes admit new flows only in the expected direction, and none that they have not seen begin.
// The server of a UDP flow is the only one to send, and both peers of a lost connection only read.
func TestFirewallOfTheHeirKnowsTheHoldersFlows(t *testing.T) {
	rig.Slow(t)
	const port = 5353
	s := beginManual(t, surviving("datagrams", port, "protocol udp")...)
	for _, n := range s.Nodes {
		_, err := n.Run(t.Context(), "nft", fmt.Sprintf(`table inet wall {
			chain strict { ct state established accept; udp sport %d drop; tcp flags syn / syn,ack accept; tcp sport %[2]d drop; tcp dport %[2]d drop; }
			chain in { type filter hook input priority 0; jump strict; }
			chain out { type filter hook output priority 0; jump strict; }
		}`, port, manualPort))
		must(t, err)
	}
	var server *net.UDPConn
	must(t, s.OnServers(func() (err error) {
		server, err = net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(10, 0, 1, 1), Port: port})
		return err
	}))
	defer server.Close()
	client, err := s.Packets(0, port)
	must(t, err)
	defer client.Close()
	_, err = client.Write([]byte("start"))
	must(t, err)
	server.SetReadDeadline(time.Now().Add(rig.Patience))
	b := make([]byte, 100)
	_, source, err := server.ReadFromUDPAddrPort(b)
	must(t, err)
	stream := func(text string) {
		t.Helper()
		poll.Until(t, 3*rig.Patience, func() bool {
			server.WriteToUDPAddrPort([]byte(text), source)
			client.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
			n, _ := client.Read(b)
			return string(b[:n]) == text
		}, func() string { return fmt.Sprint("the client gets no datagram ", text) })
	}
	stream("before the failure")

	holder := s.holder(t)
	s.ask(t, holder, "debug", "3") // a connection that is dumped is not promoted
	lost := s.connect()
	must(t, errors.Join(lost.client.SetKeepAlive(false), lost.server.SetKeepAlive(false)))
	s.awaitRecords(t, 3, s.Nodes...)
	must(t, holder.PowerOff())
	stream("after the failure")
	awaitReadError(t, lost.client, syscall.ECONNRESET)
	awaitReadError(t, lost.server, syscall.ECONNRESET)
}
