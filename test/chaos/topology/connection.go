//go:build linux

package topology

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"pen/test/lib/lab"
)

const (
	small, large = 64, 6000 // bytes in a message
	pace         = 300 * time.Millisecond
)

var (
	errCorrupted = errors.New("a wrong byte")
	errNewFlow   = errors.New("the server sees another flow")
)

// token begins every message of a connection, and tells the server which one it is.
type token [8]byte

// echoServers return what they get, and let the test write to their end of a connection.
type echoServers struct {
	ends    sync.Map // an io.Writer for each token
	running sync.WaitGroup
}

// flowEnd is a server's end of a UDP flow.
type flowEnd struct {
	socket net.PacketConn
	peer   netip.AddrPort
}

func (e flowEnd) Write(b []byte) (int, error) {
	return e.socket.WriteTo(b, net.UDPAddrFromAddrPort(e.peer))
}

// listen serves TCP and UDP at an address until ctx ends.
func (s *echoServers) listen(ctx context.Context, h lab.Host, at netip.AddrPort) error {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	return h.Do(func() error {
		tcp, err := config.Listen(ctx, "tcp", at.String())
		if err != nil {
			return err
		}
		s.serve(ctx, tcp, func() {
			for c, err := tcp.Accept(); err == nil; c, err = tcp.Accept() {
				s.serve(ctx, c, func() { s.echoStream(c) })
			}
		})
		udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
		if err == nil {
			s.serve(ctx, udp, func() { s.echoDatagrams(udp) })
		}
		return err
	})
}

// serve runs f in the background, and closes c when f returns or ctx ends.
func (s *echoServers) serve(ctx context.Context, c io.Closer, f func()) {
	s.running.Go(func() {
		defer c.Close()
		defer context.AfterFunc(ctx, func() { c.Close() })()
		f()
	})
}

func (s *echoServers) echoStream(c net.Conn) {
	b := make([]byte, large)
	n, err := io.ReadAtLeast(c, b, len(token{}))
	s.ends.Store(token(b), c)
	for ; err == nil; n, err = c.Read(b) {
		c.Write(b[:n])
	}
}

func (s *echoServers) echoDatagrams(c *net.UDPConn) {
	for b := make([]byte, small); ; {
		n, from, err := c.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		s.ends.Store(token(b), flowEnd{c, from})
		c.WriteToUDPAddrPort(b[:n], from)
	}
}

// connection is a TCP connection or a UDP flow, of which the test has both ends.
type connection struct {
	*record
	servers *echoServers
	token   token
	near    net.Conn
	far     io.Writer
}

// open returns when the server has answered the client's greeting.
func (c *connection) open(ctx context.Context, from lab.Host) (err error) {
	rand.Read(c.token[:])
	to := netip.AddrPortFrom(addr(c.family().front, virtualHost), uint16(firstPort+c.number))
	if c.near, err = from.Dial(ctx, c.network, to); err != nil {
		return err
	}
	size := small
	if c.largeStart {
		size = large
	}
	err = c.carry(ctx, c.near, size)
	c.far = c.serverEnd()
	return err
}

func (c *connection) serverEnd() io.Writer {
	end, _ := c.servers.ends.Load(c.token)
	w, _ := end.(io.Writer)
	return w
}

// outlast returns nil if the connection carries a large message after over is closed.
func (c *connection) outlast(ctx context.Context, over <-chan struct{}) error {
	var from io.Writer = c.near
	if c.reader {
		from = c.far
	}
	var tick <-chan time.Time
	if c.busy {
		tick = time.Tick(pace)
	}
	for size := small; size != large; {
		select {
		case <-tick:
		case <-over:
			size = large
		}
		if err := c.carry(ctx, from, size); err != nil {
			return err
		}
	}
	if c.serverEnd() != c.far {
		return errNewFlow
	}
	if c.reader && c.network == "tcp" {
		// A former holder can send for a moment after the way to it is gone.
		return c.carry(ctx, c.near, small)
	}
	return nil
}

// carry writes a message at either end, and waits until the client has it or ctx ends.
func (c *connection) carry(ctx context.Context, from io.Writer, size int) error {
	if c.network == "udp" {
		size = small
	}
	sent, got := make([]byte, size), make([]byte, size)
	rand.Read(sent[copy(sent, c.token[:]):])
	if c.network == "udp" {
		return c.carryDatagram(ctx, from, sent)
	}
	defer context.AfterFunc(ctx, func() { c.near.SetDeadline(time.Now()) })()
	if tcp := c.near.(*net.TCPConn); from == c.near {
		// If a node acknowledges the request and then fails, the client still sends a next packet.
		tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 3 * time.Second, Interval: time.Second, Count: 100})
		defer tcp.SetKeepAlive(false)
	}
	from.Write(sent) // only what the client reads counts
	n, err := io.ReadFull(c.near, got)
	if !bytes.Equal(got[:n], sent[:n]) {
		return errCorrupted
	}
	return err
}

// carryDatagram repeats a datagram until it arrives. Repetitions of earlier ones may precede it.
func (c *connection) carryDatagram(ctx context.Context, from io.Writer, sent []byte) error {
	for got := make([]byte, len(sent)); ctx.Err() == nil; {
		// A client on the holder sends from the virtual address, and cannot once that has left.
		if _, err := from.Write(sent); errors.Is(err, syscall.ENETUNREACH) && from == c.near {
			return err
		}
		c.near.SetReadDeadline(time.Now().Add(pace))
		for err := error(nil); !os.IsTimeout(err); {
			if _, err = c.near.Read(got); bytes.Equal(got, sent) {
				return nil
			}
			if err == nil && token(got) != c.token {
				return errCorrupted
			}
		}
	}
	return os.ErrDeadlineExceeded
}

// close leaves no socket behind that would retransmit.
func (c *connection) close() {
	for _, end := range []any{c.near, c.far} {
		if tcp, ok := end.(*net.TCPConn); ok {
			tcp.SetLinger(0)
		}
		if conn, ok := end.(net.Conn); ok {
			conn.Close()
		}
	}
}
