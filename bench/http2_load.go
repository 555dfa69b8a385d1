//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// exchange is a request of HTTP/2 with the response that it must get.
type exchange struct {
	head         []hpack.HeaderField
	body, answer []byte
	grpc         bool
}

// newExchange returns what the clients of a mode send over and over. The fields are those of
// pageRequest.
func newExchange(mode loadMode) exchange {
	head := func(method, path string, more ...string) []hpack.HeaderField {
		return append(fields(":method", method, ":scheme", "https", ":authority", "www.example.test", ":path", path,
			"user-agent", "bench/1.0", "accept", "text/html,*/*", "x-forwarded-for", "192.0.2.1"), fields(more...)...)
	}
	switch mode {
	case receiveH2, stallH2:
		return exchange{head: head("GET", "/file"), answer: content(fileSize)}
	case sendH2:
		return exchange{head: head("POST", "/file", "content-length", strconv.Itoa(fileSize)), body: content(fileSize)}
	case callsH2:
		head := head("POST", "/bench.Echo/Say", "content-type", "application/grpc", "te", "trailers")
		return exchange{head: head, body: grpcMessage, answer: grpcMessage, grpc: true}
	}
	return exchange{head: head("GET", "/index.html"), answer: content(documentSize)}
}

// stream is a request in flight.
type stream struct {
	begun  time.Time
	unsent []byte // of the request's body
	due    []byte // of the response's body
	credit int    // the send window, less the initial one
	status string
}

// streamClient is one connection of HTTP/2.
type streamClient struct {
	*frameConn
	load    *secureLoad
	streams map[uint32]*stream
	nextID  uint32
	window  int // for sending, of the connection
	initial int // for sending, of a new stream
	// Of the header block that was read last.
	status, grpcStatus string
}

func newStreamClient(l *secureLoad, conn *tls.Conn) (*streamClient, error) {
	if conn.ConnectionState().NegotiatedProtocol != http2.NextProtoTLS {
		return nil, errors.New("the proxy does not offer HTTP/2")
	}
	c := &streamClient{load: l, streams: map[uint32]*stream{}, nextID: 1, window: firstWindow, initial: firstWindow}
	c.frameConn = newFrameConn(conn, http2.ClientPreface, func(f hpack.HeaderField) {
		switch f.Name {
		case ":status":
			c.status = f.Value
		case "grpc-status":
			c.grpcStatus = f.Value
		}
	})
	return c, nil
}

// multiplex keeps the job's number of requests in flight on one connection.
func (l *secureLoad) multiplex(ctx context.Context, i int) error {
	conn, err := l.open(ctx, i)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.NetConn().Close() })()
	c, err := l.askHTTP2(conn)
	if err != nil {
		return err
	}
	l.standing.Add(1)
	if err := l.awaitAll(ctx); err != nil {
		return err
	}
	for {
		for len(c.streams) < l.job.Streams {
			c.begin()
		}
		if err := c.step(); err != nil {
			return err
		}
	}
}

// askHTTP2 begins HTTP/2 on a connection and does one exchange.
func (l *secureLoad) askHTTP2(conn *tls.Conn) (*streamClient, error) {
	c, err := newStreamClient(l, conn)
	if err != nil {
		return nil, err
	}
	for c.begin(); len(c.streams) > 0; {
		if err := c.step(); err != nil {
			return nil, err
		}
	}
	return c, c.out.Flush()
}

// begin sends a request.
func (c *streamClient) begin() {
	x := &c.load.exchange
	id, s := c.nextID, &stream{begun: time.Now(), unsent: x.body, due: x.answer}
	c.nextID += 2
	c.streams[id] = s
	c.writeFields(id, x.head, len(x.body) == 0)
	c.send(id, s)
}

// send sends as much of a body as the windows allow.
func (c *streamClient) send(id uint32, s *stream) {
	for {
		n := min(len(s.unsent), frameSize, c.window, c.initial+s.credit)
		if n <= 0 {
			return
		}
		c.WriteData(id, n == len(s.unsent), s.unsent[:n])
		s.unsent = s.unsent[n:]
		s.credit -= n
		c.window -= n
		c.load.bytes.Add(uint64(n))
	}
}

// step handles one frame.
func (c *streamClient) step() error {
	c.status, c.grpcStatus = "", ""
	frame, err := c.next()
	if err != nil {
		return err
	}
	id := frame.Header().StreamID
	if id == 0 {
		c.widen(frame)
		return nil
	}
	s := c.streams[id]
	if s == nil {
		return nil // a late WINDOW_UPDATE or RST_STREAM
	}
	switch f := frame.(type) {
	case *http2.WindowUpdateFrame:
		s.credit += int(f.Increment)
		c.send(id, s)
	case *http2.RSTStreamFrame:
		return fmt.Errorf("RST_STREAM with %v", f.ErrCode)
	case *http2.HeadersFrame:
		if s.status = cmp.Or(s.status, c.status); s.status != "200" {
			return fmt.Errorf("status %q", s.status)
		}
		if f.StreamEnded() {
			return c.end(id, s)
		}
	case *http2.DataFrame:
		var ok bool
		if s.due, ok = bytes.CutPrefix(s.due, f.Data()); !ok || s.status == "" {
			return errGarbled
		}
		c.load.bytes.Add(uint64(len(f.Data())))
		if f.StreamEnded() {
			return c.end(id, s)
		}
	}
	return nil
}

// widen takes what a frame of the connection says about the windows.
func (c *streamClient) widen(frame http2.Frame) {
	switch f := frame.(type) {
	case *http2.WindowUpdateFrame:
		c.window += int(f.Increment)
	case *http2.SettingsFrame:
		if size, ok := f.Value(http2.SettingInitialWindowSize); ok {
			c.initial = int(size)
		}
	}
	for id, s := range c.streams {
		c.send(id, s)
	}
}

// end counts an exchange if it is whole.
func (c *streamClient) end(id uint32, s *stream) error {
	switch {
	case len(s.due) > 0 || len(s.unsent) > 0:
		return fmt.Errorf("the response ended with %d bytes to come and %d to send", len(s.due), len(s.unsent))
	case c.load.exchange.grpc && c.grpcStatus != "0":
		return fmt.Errorf("grpc-status %q", c.grpcStatus)
	}
	delete(c.streams, id)
	c.load.answered(s.begun)
	return nil
}
