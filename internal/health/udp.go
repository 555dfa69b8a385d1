package health

import (
	"context"
	"io"
	"strings"
)

// datagram is the udp check: it sends one datagram and examines the first reply.
type datagram struct{ send, expect string }

// maxDatagram is what UDP can carry.
const maxDatagram = 65535

func (d datagram) talk(_ context.Context, c *conn, _ *Server) error {
	io.WriteString(c, d.send)
	b := make([]byte, maxDatagram)
	n, err := c.Read(b)
	if err != nil {
		return err
	}
	if !strings.Contains(string(b[:n]), d.expect) {
		return failed("the answer %s has no %s", quote(b[:n]), quote([]byte(d.expect)))
	}
	return nil
}
