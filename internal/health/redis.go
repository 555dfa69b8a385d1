package health

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"
)

// redis logs in if there is a password, and sends PING; primary then sends ROLE. Without a password
// a server that demands one passes, although that demand hides LOADING and MASTERDOWN.
type redis struct{ primary bool }

func (r redis) talk(_ context.Context, c *conn, s *Server) error {
	answers := bufio.NewReader(c)
	if s.Login.Password != "" {
		if err := loginRedis(c, answers, s.Login); err != nil {
			return err
		}
	}
	line, err := askRedis(c, answers, "PING")
	switch {
	case err != nil:
		return err
	case hasPrefix(line, "-NOAUTH", "-NOPERM") && !r.primary && s.Login.Password == "":
		return nil
	case line[0] == '-':
		return redisError(line, s.Login) // LOADING, MASTERDOWN, MISCONF, DENIED, too many clients
	case !hasPrefix(line, "+PONG"):
		return c.notProtocol("Redis")
	case r.primary:
		return redisRole(c, answers, s.Login)
	}
	return nil
}

func loginRedis(c *conn, answers *bufio.Reader, l Login) error {
	command := []string{"AUTH", string(l.Password)}
	if l.User != "" {
		command = []string{"AUTH", l.User, string(l.Password)}
	}
	c.sentPassword = true
	line, err := askRedis(c, answers, command...)
	switch {
	case err != nil:
		return err
	case line == "+OK", hasPrefix(line, "-ERR AUTH <password> called", "-ERR Client sent AUTH"): // it needs none
		return nil
	case line[0] == '-':
		// An unknown command is repeated in quotes, with the beginning of its arguments.
		if i := strings.IndexAny(line, "'`\""); i >= 0 {
			line = line[:i]
		}
		return redisError(line, l)
	}
	return c.notProtocol("Redis")
}

// redisRole sends ROLE, whose answer is an array that begins with the role as a bulk string.
func redisRole(c *conn, answers *bufio.Reader, l Login) error {
	line, err := askRedis(c, answers, "ROLE")
	for err == nil && hasPrefix(line, "*", "$") {
		line, err = readRedis(answers)
	}
	switch {
	case err != nil:
		return err
	case line == "master":
		return nil
	case line == "slave":
		return errReplica
	case line[0] == '-':
		return redisError(line, l)
	}
	return mismatch("its role is %s", l.quote(line))
}

func redisError(line string, l Login) error {
	if hasPrefix(line, "-NOAUTH", "-NOPERM", "-WRONGPASS", "-ERR invalid password") {
		return l.refused(line[1:])
	}
	return failed("Redis says %s", l.quote(line[1:]))
}

// askRedis sends a command and returns the first line of the answer.
func askRedis(w io.Writer, answers *bufio.Reader, command ...string) (string, error) {
	b := fmt.Appendf(nil, "*%d\r\n", len(command))
	for _, word := range command {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(word), word)
	}
	_, _ = w.Write(b)
	return readRedis(answers)
}

// readRedis returns a line that is not empty. One without an end counts too: it shows what the
// server speaks.
func readRedis(answers *bufio.Reader) (string, error) {
	line, err := answers.ReadSlice('\n')
	if len(line) == 0 {
		return "", err
	}
	return string(line[:1]) + strings.TrimRight(string(line[1:]), "\r\n"), nil
}

func hasPrefix(s string, prefixes ...string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(s, p) {
			return true
		}
	}
	return false
}
