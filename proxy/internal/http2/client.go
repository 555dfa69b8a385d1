package http2

import (
	"io"
	"time"
)

// Client is the client's end of a connection, for servers that need HTTP/2. Like an HTTP/1.1
// connection it carries one request at a time: Write takes requests, and Read returns responses.
type Client struct {
	Conn
	stream Stream // the stream of the latest request
	secure bool

	// These arrays are the initial storage of Conn.streams and Conn.block.lines. A pool has many
	// clients, which are seldom in the processor's caches, so each client is kept in one piece of
	// memory.
	table [1]*Stream
	lines [128]byte
}

// NewClient returns a Client. secure says whether the underlying connection uses TLS.
func NewClient(secure bool) *Client {
	c := &Client{secure: secure}
	c.init(time.Time{})
	c.isClient, c.streams, c.block.lines = true, c.table[:0], c.lines[:0]
	*c.output() = append(*c.output(), Preface...)
	c.sendSettings(setting{settingEnablePush, 0})
	return c
}

// Reusable reports whether the connection can take another request.
func (c *Client) Reusable() bool {
	s := &c.stream
	return c.stage == running &&
		c.lastID < maxStreamID &&
		(!c.Begun() || (s.err == nil && s.out.ended && s.in.drained()))
}

// Next prepares for the next request. It must be called before every request, including the first.
func (c *Client) Next() {
	reusable := c.Reusable()
	if c.Begun() {
		c.stream.Close()
	}
	c.lastID = min(c.lastID+1, maxStreamID) | 1
	s := &c.stream
	c.open(s, c.lastID)
	s.isGRPC = true
	s.out.secure = c.secure
	s.out.decoder.IsRequest = true
	if !reusable {
		s.fail(codeRefused)
	}
}

// Write is Stream.Write for the current request.
func (c *Client) Write(b []byte) (int, error) { return c.stream.Write(b) }

// Read is Stream.Read for the current response, but does not return io.EOF after it.
func (c *Client) Read(b []byte) (int, error) {
	n, err := c.stream.Read(b)
	if err == io.EOF { //nolint:errorlint // never wrapped
		err = ErrWouldBlock
	}
	return n, err
}

// ResetCode returns the error code of the current request, and whether that request has failed.
func (c *Client) ResetCode() (Code, bool) { return c.stream.code, c.stream.err != nil }

// TrimBuffers calls Stream.TrimBuffers for the current response, and returns its result plus the
// connection's Buffered bytes.
func (c *Client) TrimBuffers() (bytes int) { return c.stream.TrimBuffers() + c.Buffered() }
