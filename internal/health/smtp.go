package health

import (
	"context"
	"errors"
	"fmt"
	"net/textproto"
)

// smtp waits for the greeting, sends EHLO, and then QUIT (RFC 5321), because servers log clients
// that disconnect without it.
type smtp struct{}

func (smtp) talk(_ context.Context, c *conn, _ *Server) error {
	t := textproto.NewConn(c)
	if _, _, err := t.ReadResponse(220); err != nil {
		return c.smtpError("greeting", err)
	}
	_ = t.PrintfLine("EHLO localhost")
	if _, _, err := t.ReadResponse(250); err != nil {
		return c.smtpError("answer to EHLO", err)
	}
	_ = t.PrintfLine("QUIT")
	_, _ = t.ReadLine()
	return nil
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
