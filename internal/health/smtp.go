package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/textproto"
	"os"
)

// smtp waits for the greeting, sends EHLO, and then QUIT (RFC 5321), because servers log clients
// that disconnect without it.
type smtp struct{}

func (smtp) talk(_ context.Context, c *conn, _ *Server) error {
	t := textproto.NewConn(c)
	if _, _, err := t.ReadResponse(220); err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) && bytes.HasPrefix(c.head, []byte("220-")) {
			return failed("the greeting began and then paused, as that of postscreen does: permit this node in postscreen_access_list, or set health_timeout above postscreen_greet_wait")
		}
		return c.smtpError("greeting", err)
	}
	_ = t.PrintfLine("EHLO %s", addressLiteral(c.LocalAddr()))
	if _, _, err := t.ReadResponse(250); err != nil {
		return c.smtpError("answer to EHLO", err)
	}
	_ = t.PrintfLine("QUIT")
	_, _ = t.ReadLine()
	return nil
}

// addressLiteral names the check's end of the connection, as a client without a full domain name
// has to (RFC 5321, 4.1.3).
func addressLiteral(local net.Addr) string {
	a, ok := local.(*net.TCPAddr)
	switch {
	case !ok:
		return "[127.0.0.1]"
	case a.IP.To4() == nil:
		return "[IPv6:" + a.IP.String() + "]"
	}
	return "[" + a.IP.String() + "]"
}

func (c *conn) smtpError(what string, err error) error {
	if refusal, ok := errors.AsType[*textproto.Error](err); ok {
		return failed("%s %s", what, quote(fmt.Appendf(nil, "%d %s", refusal.Code, refusal.Msg)))
	}
	if _, broken := errors.AsType[textproto.ProtocolError](err); broken {
		return c.notProtocol("SMTP")
	}
	return err
}
