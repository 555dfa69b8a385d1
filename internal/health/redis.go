package health

import (
	"bufio"
	"bytes"
	"context"
	"io"
)

// redis sends PING. A server that demands a password passes too, except with primary.
type redis struct{ primary bool }

func (r redis) talk(_ context.Context, c *conn, _ *Server) error {
	io.WriteString(c, "*1\r\n$4\r\nPING\r\n")
	answers := bufio.NewReader(c)
	line, err := answers.ReadSlice('\n') // a longer line than its buffer is an answer, too
	switch {
	case r.primary && bytes.HasPrefix(line, []byte("+PONG")):
		return redisRole(c, answers)
	case !r.primary && (bytes.HasPrefix(line, []byte("+PONG")) || bytes.HasPrefix(line, []byte("-NOAUTH")) || bytes.HasPrefix(line, []byte("-NOPERM"))):
		return nil
	case bytes.HasPrefix(line, []byte("-")):
		return failed("Redis says %s", quote(line[1:])) // LOADING, MASTERDOWN, MISCONF, DENIED, too many clients
	case len(line) == 0:
		return err
	}
	return c.notProtocol("Redis")
}

// redisRole sends ROLE, whose answer is an array that begins with the role as a bulk string.
func redisRole(c *conn, answers *bufio.Reader) error {
	io.WriteString(c, "*1\r\n$4\r\nROLE\r\n")
	for {
		line, err := answers.ReadSlice('\n')
		switch {
		case err != nil:
			return err
		case line[0] == '*', line[0] == '$':
		case string(line) == "master\r\n":
			return nil
		case string(line) == "slave\r\n":
			return errReplica
		default:
			return failed("Redis answers ROLE with %s", quote(line))
		}
	}
}
