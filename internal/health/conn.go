package health

import (
	"context"
	"fmt"
	"net"
	"time"
)

// Bounds of what a server may send and of what is quoted of it.
const (
	maxAnswer = 1 << 20
	maxQuoted = 80
	keptHead  = 256 // bytes of the answer that are kept for detectProtocol
)

var errTooLong = fmt.Errorf("the answer is longer than %d KiB", maxAnswer>>10)

// conn is the connection of one check. Reads fail when the context ends or after maxAnswer bytes.
type conn struct {
	net.Conn
	datagrams bool
	stop      func()
	received  int    // bytes read so far
	head      []byte // the first of them
	end       error  // error of the last read, which buffered readers may hide

	sentPassword bool // as clear text, so the answer may repeat it
}

func dial(ctx context.Context, s *Server, network string) (*conn, error) {
	c, err := s.Dial(ctx, network)
	if err != nil {
		return nil, err
	}
	if end, ok := ctx.Deadline(); ok {
		c.SetDeadline(end)
	}
	return &conn{Conn: c, datagrams: network == "udp", stop: interruptWith(ctx, c)}, nil
}

// interruptWith makes c's reads and writes fail when ctx ends. Once stop has returned, it leaves
// c's deadline alone. Call stop only once.
func interruptWith(ctx context.Context, c net.Conn) (stop func()) {
	interrupted := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		c.SetDeadline(time.Unix(1, 0))
		close(interrupted)
	})
	return func() {
		if !prevent() {
			<-interrupted
		}
	}
}

func (c *conn) Read(b []byte) (int, error) {
	if c.received >= maxAnswer {
		c.end = errTooLong
		return 0, errTooLong
	}
	n, err := c.Conn.Read(b[:min(len(b), maxAnswer-c.received)])
	c.end = err
	c.received += n
	if room := keptHead - len(c.head); room > 0 {
		c.head = append(c.head, b[:min(n, room)]...)
	}
	return n, err
}

// Write ignores errors: what the server sent before it closed is a better reason than the failed
// write, and the next read reports the close.
func (c *conn) Write(b []byte) (int, error) {
	_, _ = c.Conn.Write(b)
	return len(b), nil
}
