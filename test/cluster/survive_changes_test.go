//go:build linux

package cluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"

	"golang.org/x/sys/unix"
)

// A manual cluster has a service with `survive` whose clients and server are played by the test.
type manual struct {
	*suite
	accepted chan net.Conn
}

const manualPort = 7100

func beginManual(t *testing.T, lines ...string) *manual {
	t.Helper()
	s := &manual{prepareSurvival(t, 3, append(lines, surviving("manual", manualPort)...)...), make(chan net.Conn, 1)}
	var ln net.Listener
	must(t, s.OnServers(func() (err error) { ln, err = net.Listen("tcp", fmt.Sprint("10.0.1.1:", manualPort)); return err }))
	t.Cleanup(func() { ln.Close() })
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			if strings.HasPrefix(c.RemoteAddr().String(), backVIP+":") {
				s.accepted <- c
			} else {
				c.Close() // a health check
			}
		}
	}()
	must(t, s.Start(s.Nodes...))
	s.well(t)
	return s
}

// ends are the two ends of a connection through the cluster.
type ends struct{ client, server *net.TCPConn }

func (s *manual) connect() ends {
	s.t.Helper()
	client, err := s.Dial(s.t.Context(), "tcp", fmt.Sprint(lab.VIP, ":", manualPort))
	must(s.t, err)
	s.t.Cleanup(func() { client.Close() })
	select {
	case server := <-s.accepted:
		s.t.Cleanup(func() { server.Close() })
		return ends{client.(*net.TCPConn), server.(*net.TCPConn)}
	case <-time.After(rig.Patience):
		s.t.Fatal("the server got no connection")
		return ends{}
	}
}

// pass sends n bytes from one end to the other.
func pass(from, to *net.TCPConn, n int) error {
	go from.Write(make([]byte, n))
	to.SetReadDeadline(time.Now().Add(rig.Patience))
	_, err := io.ReadFull(to, make([]byte, n))
	return err
}

func (e ends) exchange() error {
	return errors.Join(pass(e.client, e.server, 1000), pass(e.server, e.client, 3000))
}

func awaitReadError(t *testing.T, c *net.TCPConn, want error) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(2 * rig.Patience))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, want) {
		t.Fatalf("%s read %v, want %v", c.LocalAddr(), err, want)
	}
}

// lastAck returns when c last received an acknowledgement.
func lastAck(t *testing.T, c *net.TCPConn) time.Time {
	t.Helper()
	raw, err := c.SyscallConn()
	must(t, err)
	now := time.Now()
	var info *unix.TCPInfo
	must(t, raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }))
	must(t, err)
	return now.Add(-time.Duration(info.Last_ack_recv) * time.Millisecond)
}

// reloadWith replaces text in the first configuration, and reloads it on all nodes.
func (s *manual) reloadWith(oldNew ...string) {
	s.t.Helper()
	for _, n := range s.Nodes {
		rig.WriteFile(s.t, n.Dir, "pen.cfg", strings.NewReplacer(oldNew...).Replace(s.Config))
	}
	for _, n := range s.Nodes {
		s.ask(s.t, n, "reload")
	}
}

// accessLines returns the lines about a client in the access logs of all nodes.
func (s *manual) accessLines(e ends) (all []string) {
	for _, n := range s.Nodes {
		text, _ := os.ReadFile(filepath.Join(n.Dir, "access.log"))
		all = slices.AppendSeq(all, strings.Lines(string(text)))
	}
	return slices.DeleteFunc(all, func(line string) bool {
		return !strings.Contains(line, fmt.Sprint("client=", e.client.LocalAddr(), " "))
	})
}

// Connections are promoted on one node, half-closed there or not, and end on another.
func TestHeirLogsHowConnectionsEnd(t *testing.T) {
	rig.Slow(t)
	s := beginManual(t, "access_log access.log")
	reset := func(c, other *net.TCPConn) {
		c.SetLinger(0)
		c.Close()
		awaitReadError(t, other, syscall.ECONNRESET)
	}
	closeWrite := func(c, other *net.TCPConn) { must(t, c.CloseWrite()); awaitReadError(t, other, io.EOF) }
	cases := []struct {
		before, after func(e ends)
		want          string
		ends
	}{
		{want: "client_closed .* received=1000 sent=3005", after: func(e ends) {
			closeWrite(e.client, e.server)
			must(t, pass(e.server, e.client, 5))
			closeWrite(e.server, e.client)
		}},
		{want: "client_closed .* received=1000 sent=3005", before: func(e ends) { closeWrite(e.client, e.server) }, after: func(e ends) {
			must(t, pass(e.server, e.client, 5))
			closeWrite(e.server, e.client)
		}},
		{want: "server_closed .* received=1005 sent=3000", before: func(e ends) { closeWrite(e.server, e.client) }, after: func(e ends) {
			must(t, pass(e.client, e.server, 5))
			closeWrite(e.client, e.server)
		}},
		{want: "client_reset .* received=1000 sent=3000", after: func(e ends) { reset(e.client, e.server) }},
		{want: "server_reset .* received=1000 sent=3000", after: func(e ends) { reset(e.server, e.client) }},
	}
	for i := range cases {
		cases[i].ends = s.connect()
	}
	s.awaitRecords(t, len(cases), s.Nodes...)
	for _, c := range cases {
		if must(t, c.exchange()); c.before != nil {
			c.before(c.ends)
		}
	}
	// Delayed acknowledgements have passed by then, and the heir's probes come later.
	quiet := time.Now().Add(500 * time.Millisecond)
	s.outlive(t, byKill, len(cases), func() error { return nil })
	for _, c := range cases {
		// A reset tells the heir nothing of the bytes before the takeover. The answers to its probes do.
		// The heir may have heard a half-closed connection acknowledge its FIN, and then probes only one end.
		probed := func() bool { return lastAck(t, c.client).After(quiet) && lastAck(t, c.server).After(quiet) }
		if c.before == nil {
			poll.Until(t, 2*rig.Patience, probed, "the heir has not probed "+c.client.LocalAddr().String())
		}
	}
	for _, c := range cases {
		c.after(c.ends)
	}
	s.awaitRecords(t, 0, s.Nodes...)
	for _, c := range cases {
		poll.Until(t, rig.Patience, func() bool { return len(s.accessLines(c.ends)) > 0 }, "no line in the access log with "+c.want)
		if lines := s.accessLines(c.ends); len(lines) != 1 {
			t.Errorf("want one line with %s: %q", c.want, lines)
		} else {
			matches(t, "the access log", lines[0], "server=0 backend=10.0.1.1:7100 end="+c.want)
		}
	}
}

func TestPromotedConnectionOutlivesUpgrades(t *testing.T) {
	rig.Slow(t)
	s := beginManual(t)
	c := s.connect()
	holder := s.holder(t)
	for _, n := range []*lab.Node{s.others(holder)[0], holder} {
		s.awaitRecords(t, 1, s.Nodes...)
		s.ask(t, n, "upgrade")
		poll.Until(t, 6*rig.Patience, func() bool { return strings.Count(s.Pen(n).Log(), "pen serves") == 2 }, func() string {
			return fmt.Sprintf("%s has not restarted", n.Name)
		})
		s.well(t)
		must(t, c.exchange())
	}
	s.awaitRecords(t, 1, s.Nodes...)
	s.moveTo(holder)
	must(t, c.exchange())
}

// Its server is replaced, `survive` is turned off before its heir starts, and it gets a timeout.
func TestPromotedConnectionOutlivesReloads(t *testing.T) {
	rig.Slow(t)
	s := beginManual(t)
	c := s.connect()
	s.awaitRecords(t, 1, s.Nodes...)
	s.reloadWith(fmt.Sprint("10.0.1.1 port ", manualPort), "10.0.1.2 port 80")
	s.outlive(t, byTransfer, 1, c.exchange)

	s.reloadWith("\nsurvive\n", "\n")
	next := s.others(s.holder(t))[0]
	byStop.do(t, s.suite, next)()
	s.well(t)
	s.awaitRecords(t, 1, next)
	s.moveTo(next)
	must(t, c.exchange())

	s.reloadWith("\nsurvive\n", "\nsurvive\nidle_timeout 1\n")
	awaitReadError(t, c.client, syscall.ECONNRESET)
	awaitReadError(t, c.server, syscall.ECONNRESET)
	s.awaitRecords(t, 0, s.Nodes...)
}

// Nothing could pass any more, and the peer that can still be reached must not wait.
func TestRemovingItsAddressEndsAPromotedConnection(t *testing.T) {
	rig.Slow(t)
	s := beginManual(t)
	c := s.connect()
	s.awaitRecords(t, 1, s.Nodes...)
	s.reloadWith("vip "+backVIP+"/24\n", "")
	awaitReadError(t, c.client, syscall.ECONNRESET)
	s.awaitRecords(t, 0, s.Nodes...)
}

func TestReleaseRemovesTheFilters(t *testing.T) {
	rig.Slow(t)
	s := beginManual(t)
	c := s.connect()
	s.awaitRecords(t, 1, s.Nodes...)
	old := s.holder(t)
	old.Signal(syscall.SIGKILL)
	s.Pen(old).Wait(rig.Patience)
	filters := func() int {
		out, err := old.Run(t.Context(), "sh", "-c", "for i in eth0 eth1; do tc filter show dev $i ingress; tc filter show dev $i egress; done")
		must(t, err)
		return strings.Count(out, "direct-action")
	}
	before := filters()
	_, err := old.Run(t.Context(), filepath.Join(rig.Bin(t), "pen"), "--release", "-F", "pen.cfg")
	if must(t, err); before != 4 || filters() != 0 {
		t.Errorf("%d filters before and %d after, want 4 and 0", before, filters())
	}
	must(t, c.exchange())
}
