package vip

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestGate(t *testing.T) {
	const priority = 0x70656e00
	h := newLab(t).host(11)
	h.run("ip", "link", "set", "lo", "up")
	connect := func(priority int) (from *net.TCPConn, to net.Conn) {
		var l net.Listener
		var c net.Conn
		var err error
		h.inside(func() {
			if l, err = net.Listen("tcp", "127.0.0.1:0"); err == nil {
				c, err = net.Dial("tcp", l.Addr().String())
			}
		})
		must(t, err)
		defer l.Close()
		to, err = l.Accept()
		must(t, err)
		t.Cleanup(func() { c.Close(); to.Close() })
		from = c.(*net.TCPConn)
		raw, err := from.SyscallConn()
		must(t, err)
		must(t, raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PRIORITY, priority) }))
		must(t, err)
		return from, to
	}
	want := func(what string, c net.Conn, within time.Duration, want error) {
		t.Helper()
		c.SetReadDeadline(time.Now().Add(within))
		if _, err := c.Read(make([]byte, 9)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", what, err, want)
		}
	}
	plain, plainPeer := connect(0)
	kept, keptPeer := connect(priority)
	reset, resetPeer := connect(priority)
	g := NewGate("lab")
	var err error
	h.inside(func() { err = g.Close(priority) })
	must(t, err)
	defer g.disconnect()
	for _, c := range []net.Conn{plain, kept, reset} {
		io.WriteString(c, "data")
	}
	want("an ordinary socket", plainPeer, time.Minute, nil)
	want("a marked socket", keptPeer, 300*time.Millisecond, os.ErrDeadlineExceeded)
	h.loadRuleset(h.run("nft", "list ruleset"))
	reset.SetLinger(0)
	reset.Close()
	want("a reset", resetPeer, time.Minute, syscall.ECONNRESET)
	g.Open()
	want("after Open", keptPeer, time.Minute, nil)
}
