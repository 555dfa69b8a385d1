//go:build linux

package cluster

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// The server tells each client the address and port from which its datagram came.
func TestUDPFlowsKeepTheirSourcePort(t *testing.T) {
	rig.Slow(t)
	const port, flows = 5353, 20
	s := beginSurvival(t, 3, surviving("datagrams", port, "protocol udp")...)
	var server *net.UDPConn
	must(t, s.OnServers(func() (err error) {
		server, err = net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(10, 0, 1, 1), Port: port})
		return err
	}))
	defer server.Close()
	go func() {
		for b := make([]byte, 100); ; {
			_, from, err := server.ReadFromUDPAddrPort(b)
			if err != nil {
				return
			}
			server.WriteToUDPAddrPort([]byte(from.String()), from)
		}
	}()
	sources := map[*net.UDPConn]string{}
	for i := range flows {
		c, err := s.Packets(i, port)
		must(t, err)
		defer c.Close()
		if sources[c] = askDatagram(c, rig.Patience); !strings.HasPrefix(sources[c], backVIP+":") {
			t.Fatalf("the server sees %s, want %s", sources[c], backVIP)
		}
	}
	check := func() error {
		for c, want := range sources {
			if got := askDatagram(c, rig.Patience); got != want {
				return fmt.Errorf("the server sees %s, and saw %s", got, want)
			}
		}
		return nil
	}
	for _, d := range []departure{byPowerCut, byTransfer, byKill} {
		s.outlive(t, d, flows, check)
	}
}
