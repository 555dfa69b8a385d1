//go:build linux

package cluster

import (
	"fmt"
	"net"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// The server has an address that `peers` does not name. The addresses move to its node, and on.
func TestServerOnANodeDrains(t *testing.T) {
	rig.Slow(t)
	const addr = "10.0.1.222"
	const serverLine = "server 0 address " + addr + " port 7100"
	s := prepareSurvival(t, 3,
		"service long", "survive", fmt.Sprint("listen ", drainPort), serverLine,
		"service fixed", "source "+backVIP, "listen 7101", serverLine)
	first, host, last := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	_, err := host.Run(t.Context(), "ip", "addr", "add", addr+"/24", "dev", "eth1")
	must(t, err)
	ln, err := host.Listen(addr + ":7100")
	must(t, err)
	var server streams.Server
	t.Cleanup(server.Close)
	server.Serve(ln)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.moveTo(first)
	s.awaitRecords(t, 0, s.Nodes...)

	stranded, err := s.Dial(t.Context(), "tcp", lab.VIP.String()+":7101")
	must(t, err)
	defer stranded.Close()
	before, n := s.openStreams(lab.VIP)
	s.awaitStatus(t, first, rig.Patience, fmt.Sprintf("(not: %d on_node)", n))
	s.moveTo(host)
	awaitReadError(t, stranded.(*net.TCPConn), syscall.ECONNRESET)
	s.awaitStatus(t, host, rig.Patience, fmt.Sprintf("(not: %d draining)", n))
	local, _ := s.openStreams(lab.VIP)
	s.moveTo(last)
	after, _ := s.openStreams(lab.VIP)
	s.intact("while the server's node drains", before, local, after)
}
