//go:build linux

package cluster

import (
	"bufio"
	"errors"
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

// A second address counts when all nodes have read it, and costs nobody a connection. It goes in
// the same way.
func TestAnotherAddressWithoutARestart(t *testing.T) {
	rig.Slow(t)
	s := begin(t)
	second := netip.MustParseAddr("10.0.0.50")
	reachable := func() bool {
		c, err := s.Connect(fmt.Sprintf("%s:%d", second, lab.Port), rig.Patience/10)
		if err != nil {
			return false
		}
		c.Close()
		return true
	}
	before := s.holder(t)
	standing, err := s.Connect(fmt.Sprintf("%s:%d", lab.VIP, lab.Port), rig.Patience)
	must(t, err)
	defer standing.Close()
	answers := bufio.NewReader(standing)
	must(t, get(standing, answers))

	more := strings.Replace(s.Config, "\nvip ", "\nvip "+second.String()+"/24\nvip ", 1)
	s.file(t, more, s.Nodes...)
	for i, want := range []string{"not yet: " + s.Nodes[1].Name + ", " + s.Nodes[2].Name, "not yet: " + s.Nodes[2].Name, ""} {
		if reachable() {
			t.Errorf("%s is there before node %d has read of it", second, i+1)
		}
		if got := s.ask(t, s.Nodes[i], "reload"); !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("reload at node %d says %q, want %q", i+1, got, want)
		}
	}
	poll.Until(t, rig.Patience, reachable, func() string { return fmt.Sprintf("%s is nowhere", second) })
	if now := s.holder(t); now != before {
		t.Errorf("the address has moved from %s to %s", before.Name, now.Name)
	}
	if err := get(standing, answers); err != nil {
		t.Errorf("a connection that stood: %v", err)
	}

	before.Signal(syscall.SIGKILL)
	s.Pen(before).Wait(rig.Patience)
	poll.Expect(t, rig.Patience, reachable, func() string { return fmt.Sprintf("%s has not moved with the other address", second) })
	s.restart(t)
	s.well(t)
	s.file(t, s.Config, s.Nodes...)
	for _, n := range s.Nodes {
		s.ask(t, n, "reload")
	}
	poll.Expect(t, rig.Patience, func() bool { return !reachable() }, func() string {
		return fmt.Sprintf("%s is still there", second)
	})
	s.well(t)
}

// get asks a server for a page on a connection that stands.
func get(c net.Conn, answers *bufio.Reader) error {
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n"); err != nil {
		return err
	}
	r, err := http.ReadResponse(answers, nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, r.Body)
	return errors.Join(err, r.Body.Close())
}
