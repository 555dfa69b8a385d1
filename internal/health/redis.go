package health

import (
	"bufio"
	"bytes"
	"context"
	"io"
)

// redis sends PING. A server that demands a password passes too.
type redis struct{}

func (redis) talk(_ context.Context, c *conn, _ *Server) error {
	io.WriteString(c, "*1\r\n$4\r\nPING\r\n")
	line, err := bufio.NewReader(c).ReadSlice('\n') // a longer line than its buffer is an answer, too
	switch {
	case bytes.HasPrefix(line, []byte("+PONG")), bytes.HasPrefix(line, []byte("-NOAUTH")), bytes.HasPrefix(line, []byte("-NOPERM")):
		return nil
	case bytes.HasPrefix(line, []byte("-")):
		return failed("Redis says %s", quote(line[1:])) // LOADING, MASTERDOWN, MISCONF, DENIED, too many clients
	case len(line) == 0:
		return err
	}
	return c.notProtocol("Redis")
}
