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
	keptHead  = 256 // bytes of the answer that are kept to tell what speaks there
)

var errTooLong = fmt.Errorf("the answer is longer than %d KiB", maxAnswer>>10)

// conn is the connection of one check. It ends with the context, and after so many bytes.
type conn struct {
	net.Conn
	datagrams bool
	stop      func() bool
	came      int    // bytes that have come
	head      []byte // the first of them
	end       error  // why no more came; readers of lines may not tell
}

func dial(ctx context.Context, s *Server, network string) (*conn, error) {
	c, err := s.Dial(ctx, network)
	if err != nil {
		return nil, err
	}
	if end, ok := ctx.Deadline(); ok {
		c.SetDeadline(end)
	}
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	return &conn{Conn: c, datagrams: network == "udp", stop: stop}, nil
}

func (c *conn) Read(b []byte) (int, error) {
	if c.came >= maxAnswer {
		c.end = errTooLong
		return 0, errTooLong
	}
	n, err := c.Conn.Read(b[:min(len(b), maxAnswer-c.came)])
	c.end = err
	c.came += n
	if room := keptHead - len(c.head); room > 0 {
		c.head = append(c.head, b[:min(n, room)]...)
	}
	return n, err
}

// Write never fails: what the server has said before it left tells more than that it has left,
// and the next read finds out.
func (c *conn) Write(b []byte) (int, error) {
	_, _ = c.Conn.Write(b)
	return len(b), nil
}
