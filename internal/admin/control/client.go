package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"pen/internal/base/dnssearch"
	"pen/internal/base/inet"
	"pen/internal/base/notice"
)

const (
	connectTime    = 5 * time.Second
	defaultTimeout = 30 * time.Second
	maxReply       = 512 << 20 // of Ask: a status page of four million clients
)

// Client asks a control port, ours or the original's.
type Client struct {
	// Addr is a path, or HOST:PORT with an IPv6 address in brackets or, as the
	// original has it, without. A bare port is on this machine.
	Addr string
	// Timeout is how long the server may be silent; zero means 30 s. Connecting may take at most 5
	// s.
	Timeout time.Duration
	// Token signs each command; empty: none.
	Token string
	// Input, if not nil, follows the command on a Unix socket; see the function Input.
	Input []byte
	// Notices, if not nil, receives the server's warnings and hints.
	Notices *notice.List
}

// Ask sends one command, the words with spaces between them, and returns the
// reply. Every error means that the command may not have been carried out; a
// refusal by the server is a reply like any other, see Refused.
func Ask(ctx context.Context, addr string, words ...string) ([]byte, error) {
	return Client{Addr: addr}.Ask(ctx, words...)
}

// Ask is like the function Ask, with the client's timeout and token.
func (c Client) Ask(ctx context.Context, words ...string) ([]byte, error) {
	reply := limitedBuffer{max: maxReply}
	err := c.Copy(ctx, &reply, words...)
	return reply.buf.Bytes(), err
}

// limitedBuffer is a buffer that fails beyond max bytes.
type limitedBuffer struct {
	buf bytes.Buffer
	max int
}

func (l *limitedBuffer) Write(b []byte) (int, error) {
	if l.buf.Len()+len(b) > l.max {
		return 0, fmt.Errorf("longer than %d bytes", l.max)
	}
	return l.buf.Write(b)
}

// Copy is Ask for replies of any length: they go to w as they come.
func (c Client) Copy(ctx context.Context, w io.Writer, words ...string) error {
	line := strings.Join(words, " ")
	switch {
	case strings.ContainsFunc(line, func(r rune) bool { return r < 0x80 && isLineEnd(byte(r)) }):
		return errors.New("a command is one line")
	case len(line) > MaxLine:
		return errors.New("Overlong argument list") //nolint:staticcheck // the original's words
	case c.Notices != nil:
		line = withNoticesRequest(line)
	}
	conn, signed, err := c.connectFor(ctx, line)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	got, err := c.exchange(conn, signed, w)
	if err == nil && !got.complete && !got.refused && !strings.HasPrefix(line, "exit") {
		err = c.confirm(ctx)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// errReplyIncomplete means that the server exited or closed the connection before the reply was
// complete.
var errReplyIncomplete = errors.New("incomplete reply: the connection ended too early; the command may not have been carried out")

// confirm decides whether a reply without the end marker was complete, by asking for `pid`. It was
// if the server still answers and sends no marker then either, like older versions and the
// original.
func (c Client) confirm(ctx context.Context) error {
	conn, err := c.connect(ctx)
	if err != nil {
		// Not wrapped: callers must not conclude that the command was never delivered.
		return fmt.Errorf("%w (%s)", errReplyIncomplete, err.Error())
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c.Input = nil
	pid := limitedBuffer{max: MaxLine}
	if got, err := c.exchange(conn, "pid", &pid); err != nil || got.complete || pid.buf.Len() == 0 {
		return errReplyIncomplete
	}
	return nil
}

func (c Client) timeout() time.Duration {
	if c.Timeout > 0 {
		return c.Timeout
	}
	return defaultTimeout
}

// connect dials the server. Its error messages are the original's.
func (c Client) connect(ctx context.Context) (net.Conn, error) {
	network, addr, err := dialable(c.Addr)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: min(connectTime, c.timeout()), Resolver: dnssearch.New(net.DefaultResolver).Resolver}
	conn, err := dialer.DialContext(ctx, network, addr)
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return nil, fmt.Errorf("getaddrinfo: %w", err)
	}
	if err != nil {
		return nil, fmt.Errorf("error connecting to server: %w", err)
	}
	return conn, nil
}

// dialable converts an address into the arguments of net.Dial.
func dialable(text string) (network, addr string, err error) {
	if strings.Contains(text, "/") {
		return "unix", text, nil
	}
	host, port, err := split(text)
	if err != nil {
		return "", "", err
	}
	if host == "" {
		// A word that is not a number is more likely a host without a port than the name of a local
		// service.
		if strings.Trim(port, "0123456789") != "" || port == "" {
			return "", "", errNoPort
		}
		host = "localhost"
	}
	if a, ok := inet.ParseAddr(host); ok {
		host = a.String()
	}
	return "tcp", net.JoinHostPort(host, port), nil
}

// reply describes a reply that was copied.
type reply struct {
	complete bool // it ended with endMarker
	refused  bool // it begins with Refusal
}

// exchange sends the line and copies the reply to w. The timeout restarts with each read.
func (c Client) exchange(conn net.Conn, line string, w io.Writer) (got reply, err error) {
	conn.SetDeadline(time.Now().Add(c.timeout()))
	if _, err := conn.Write(append([]byte(line), endMarker)); err != nil {
		return got, fmt.Errorf("send command: %w", err)
	}
	sendInput(conn, c.Input)
	buf := make([]byte, chunkSize)
	first, splitter := true, newReplySplitter(w)
	for {
		conn.SetDeadline(time.Now().Add(c.timeout()))
		n, err := conn.Read(buf)
		piece := buf[:n]
		if n > 0 {
			if first {
				first, got.refused = false, bytes.HasPrefix(piece, []byte(Refusal))
			}
			if err := splitter.add(piece); err != nil {
				return got, fmt.Errorf("write reply: %w", err)
			}
		}
		switch {
		case err == nil:
		case errors.Is(err, io.EOF):
			got.complete, err = splitter.finish(c.Notices)
			if err != nil {
				return got, fmt.Errorf("write reply: %w", err)
			}
			return got, nil
		case errors.Is(err, os.ErrDeadlineExceeded):
			return got, fmt.Errorf("no reply from %s within %v", c.Addr, c.timeout())
		default:
			return got, fmt.Errorf("read reply: %w", err)
		}
	}
}
