//go:build linux

package cluster

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// The nodes track their own port, so none could become the holder unless standbys served it.
func TestStandbysServeTheirOwnAddresses(t *testing.T) {
	rig.Slow(t)
	s := prepare(t, "track 443 https /", "track_timeout 10",
		"service front", "listen *:443", "serve_standby", "http", "ssl_certificate "+rig.WriteFile(t, rig.Dir(t), "a.pem", rig.Certificate(t)), "route * back",
		"service back", "http", "server 0 address 10.0.1.1 port 8443")
	var listener net.Listener
	must(t, s.ServerHost().Do(func() (err error) { listener, err = net.Listen("tcp", "10.0.1.1:8443"); return err }))
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go server.Serve(listener)
	defer server.Close()
	must(t, s.Start(s.Nodes...))
	s.well(t)

	transport := &http.Transport{DialContext: s.Dial, ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	conns := map[*lab.Node]*http.ClientConn{}
	connect := func(n *lab.Node) {
		var err error
		poll.Until(t, 3*rig.Patience, func() bool {
			conns[n], err = transport.NewClientConn(t.Context(), "https", netip.AddrPortFrom(n.Addr, 443).String())
			return err == nil
		}, func() string { return err.Error() })
		conn := conns[n]
		t.Cleanup(func() { conn.Close() })
	}
	serves := func(when string, nodes ...*lab.Node) {
		t.Helper()
		for _, n := range nodes {
			response, err := (&http.Client{Transport: conns[n], Timeout: rig.Patience}).Get(fmt.Sprintf("https://%s/", n.Addr))
			if err != nil || response.StatusCode != http.StatusOK || response.ProtoMajor != 2 {
				t.Fatalf("%s, %s: got %v, %v", when, n.Name, response, err)
			}
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
	}
	for _, n := range s.Nodes {
		connect(n)
	}
	serves("at first", s.Nodes...)
	last := s.others(s.holder(t))[0]
	s.moveTo(last)
	s.ask(t, last, "reload")
	serves("after a transfer and a reload", s.Nodes...)
	for _, n := range s.others(last) {
		s.Pen(n).Signal(syscall.SIGKILL)
	}
	s.awaitOwners(0, nil)
	serves("without a quorum", last)
	s.stopNode(last)
	must(t, s.Start(last))
	connect(last)
	serves("after a start without a quorum", last)
}

// Each connection counts once, also that of a draining node, which the holder knows already.
func TestCommandsCoverTheClientsOfStandbys(t *testing.T) {
	rig.Slow(t)
	s := prepare(t, "service db", "listen *:5432", "serve_standby", "server 0 address 10.0.1.1 port 5432")
	var listener net.Listener
	must(t, s.ServerHost().Do(func() (err error) { listener, err = net.Listen("tcp", "10.0.1.1:5432"); return err }))
	defer listener.Close()
	must(t, s.Start(s.Nodes...))
	s.well(t)
	for _, at := range []netip.Addr{lab.VIP, s.Nodes[0].Addr, s.Nodes[1].Addr, s.Nodes[2].Addr} {
		c, err := s.Dial(t.Context(), "tcp", netip.AddrPortFrom(at, 5432).String())
		must(t, err)
		defer c.Close()
	}
	says := func(n *lab.Node, command, want string, times int) {
		t.Helper()
		var got string
		poll.Until(t, rig.Patience, func() bool {
			got = s.ask(t, n, strings.Fields("service db "+command)...)
			return strings.Count(got, want) == times
		}, func() string {
			return fmt.Sprintf("%s on %s: got %q, want %q %d times", command, n.Name, got, want, times)
		})
	}
	first := s.holder(t)
	says(first, "server 0", " conn 4 ", 1)
	s.moveTo(s.others(first)[0])
	for _, n := range s.Nodes {
		says(n, "server 0", " conn 4 ", 1)
		says(n, "connections", " service db ", 4)
	}
	says(first, "server 0 close", "closed 4", 1)
	says(first, "server 0", " conn 0 ", 1)
}
