package health

import (
	"context"
	"io"
)

// tcp is a connect and nothing more.
type tcp struct{}

func (tcp) talk(context.Context, *conn, *Server) error { return nil }

// dialogue is the tcp check with texts: it sends one, which may be empty, and reads until the other
// has come.
type dialogue struct{ send, expect string }

func (d dialogue) talk(_ context.Context, c *conn, _ *Server) error {
	if d.send != "" {
		io.WriteString(c, d.send)
	}
	switch found, err := readUntil(c, d.expect); {
	case found:
		return nil
	case c.received == 0:
		return err
	}
	return failed("the answer %s lacks the expected text", quote(c.head))
}
