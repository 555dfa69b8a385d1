//go:build linux

package soak

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// result is what a client has seen of a call.
type result struct {
	sent, ended time.Time
	first       bool // on its connection
	reloads     int  // that were complete before that connection was opened
	reloadsThen int  // that were begun when the call ended

	response *http.Response // nil: none
	body     []byte         // decoded
	garbage  string         // what came instead of a response
	err      error

	damagedGzip bool // corrupt, or incomplete in a complete body
	gaveUp      bool // the client left a silent server
	abandoned   bool // it was pipelined behind the connection's last response
	hung        bool
}

// client sends its calls of one round after another. It keeps its connection between the rounds,
// while others may wait for a server.
type client struct {
	*world
	protocol protocol

	conn    net.Conn // nil: none
	in      *bufio.Reader
	streams *http.ClientConn
	used    bool
	reloads int

	cookieMu sync.Mutex // guards cookies
	cookies  map[string]string
}

func (cl *client) connect() (err error) {
	cl.used, cl.reloads = false, int(cl.reloadsDone.Load())
	conn, err := net.Dial("tcp", cl.block.Listen())
	if err != nil {
		return err
	}
	context.AfterFunc(cl.ctx, func() { conn.Close() })
	if cl.conn = conn; cl.tls {
		config := &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
		if cl.protocol.multiplexes() {
			config.NextProtos = []string{"h2"}
		}
		cl.conn = tls.Client(conn, config)
	}
	if !cl.protocol.multiplexes() {
		cl.in = bufio.NewReader(cl.conn)
		return nil
	}
	tr := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	tr.Protocols.SetUnencryptedHTTP2(true) // TLS, if any, is below
	tr.DialContext = func(context.Context, string, string) (net.Conn, error) { return struct{ net.Conn }{cl.conn}, nil }
	cl.streams, err = tr.NewClientConn(cl.ctx, "http", "soak:80")
	return err
}

func (cl *client) disconnect() {
	if cl.conn != nil {
		cl.conn.Close()
		cl.conn = nil
	}
}

// play sends the calls of a round.
func (cl *client) play(calls []*call) {
	for len(calls) > 0 && cl.ctx.Err() == nil {
		n := 1
		if cl.protocol == pipelined || cl.protocol.multiplexes() && cl.conn != nil {
			n = min(len(calls), 1+calls[0].id%4)
		}
		if i := slices.IndexFunc(calls[:n], cl.endsConnection); i >= 0 {
			n = i + 1
		}
		batch, began := calls[:n], time.Now()
		var err error
		if cl.conn == nil {
			err = cl.connect()
		}
		for _, c := range batch {
			c.sent, c.first, c.reloads, c.err = began, !cl.used, cl.reloads, err
			cl.used = true
		}
		switch {
		case err != nil:
			cl.finish(batch[0])
			n = 1
			cl.disconnect()
		case cl.protocol.multiplexes():
			cl.sendStreams(batch)
		default:
			cl.sendHTTP1(batch)
		}
		calls = calls[n:]
	}
}

// endsConnection reports whether an HTTP/1 client sends nothing after c. A server connection of its
// own is of no use after a fault, with or without pen.
func (cl *client) endsConnection(c *call) bool {
	switch {
	case cl.protocol.multiplexes():
		return false
	case cl.protocol == oneShot, c.asksToClose, c.fault.in(early, short, silent, crashes):
		return true
	}
	return c.fault != noFault && !cl.alwaysShares()
}

func (cl *client) finish(c *call) {
	c.ended, c.reloadsThen, c.hung = time.Now(), int(cl.reloadsBegun.Load()), cl.ctx.Err() != nil
	cl.progress.Add(1)
	if c.response == nil {
		return
	}
	cl.cookieMu.Lock()
	defer cl.cookieMu.Unlock()
	for _, cookie := range c.response.Cookies() {
		cl.cookies[cookie.Name] = cookie.Value
	}
}

func (cl *client) cookieField(c *call) string {
	cl.cookieMu.Lock()
	defer cl.cookieMu.Unlock()
	name := fmt.Sprint("s", c.service)
	return name + "=" + cl.cookies[name]
}

// leaveIfSilent calls leave when a server has taken c and will not answer, unless pen has a timeout
// for that. The result ends the wait, and reports whether leave was called.
func (cl *client) leaveIfSilent(c *call, leave func()) (left func() bool) {
	if c.fault != silent || cl.responseTimeout > 0 {
		return func() bool { return false }
	}
	var called atomic.Bool
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-c.arrived:
			called.Store(true)
			leave()
		case <-over:
		}
	}()
	return func() bool {
		close(over)
		<-done
		return called.Load()
	}
}

func (cl *client) appendRequest(out []byte, c *call) []byte {
	version, body := "1.1", c.requestBody()
	if cl.protocol == http10 {
		version = "1.0"
	}
	out = fmt.Appendf(out, "%s %s HTTP/%s\r\nHost: soak\r\nCookie: %s\r\n", c.method, c.path(), version, cl.cookieField(c))
	out = fmt.Appendf(out, "X-Forwarded-For: %s\r\nX-Service: %d\r\n", c.visitor(), c.service)
	for name, values := range c.requestFields() {
		out = fmt.Appendf(out, "%s: %s\r\n", name, values[0])
	}
	if c.asksToClose {
		out = append(out, "Connection: close\r\n"...)
	}
	switch {
	case c.method[0] != 'P':
	case c.chunked:
		out, body = append(out, "Transfer-Encoding: chunked\r\n"...), chunks(body)
	default:
		out = fmt.Appendf(out, "Content-Length: %d\r\n", len(body))
	}
	return append(append(out, "\r\n"...), body...)
}

// sendHTTP1 writes all requests at once, and reads their responses meanwhile.
func (cl *client) sendHTTP1(batch []*call) {
	var out []byte
	for _, c := range batch {
		out = cl.appendRequest(out, c)
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	conn, open := cl.conn, true
	writing.Go(func() { conn.Write(out) })
	for _, c := range batch {
		if c.abandoned = !open; open {
			left := cl.leaveIfSilent(c, func() { conn.SetDeadline(time.Unix(1, 0)) })
			cl.readResponse(c)
			c.gaveUp = left()
			open = c.err == nil && !c.response.Close && c.isOwn() && !cl.endsConnection(c)
		}
		cl.finish(c)
	}
	if !open {
		cl.disconnect()
	}
}

func (cl *client) readResponse(c *call) {
	if _, c.err = cl.in.Peek(1); c.err != nil {
		return
	}
	begin, _ := cl.in.Peek(min(cl.in.Buffered(), 100))
	if text := string(begin); !strings.HasPrefix(text, "HTTP/1.1 ") && !strings.HasPrefix("HTTP/1.1 ", text) {
		c.garbage, c.err = text, io.ErrNoProgress
		return
	}
	response, err := http.ReadResponse(cl.in, &http.Request{Method: c.method})
	if c.response, c.err = response, err; err == nil {
		defer response.Body.Close()
		c.receiveBody()
	}
}

// sendStreams sends all requests at once. Now and then the client goes on with a new connection.
func (cl *client) sendStreams(batch []*call) {
	var all sync.WaitGroup
	for _, c := range batch {
		all.Go(func() {
			ctx, cancel := context.WithCancel(cl.ctx)
			defer cancel()
			left := cl.leaveIfSilent(c, cancel)
			// As browsers do, the client repeats a refused stream, whatever its method.
			for try := 0; try == 0 || try < 10 && c.err != nil && strings.Contains(c.err.Error(), "REFUSED_STREAM"); try++ {
				cl.sendStream(ctx, c)
			}
			c.gaveUp = left()
			cl.finish(c)
		})
	}
	if all.Wait(); batch[0].id%5 == 0 || cl.streams.Err() != nil {
		cl.disconnect()
	}
}

func (cl *client) sendStream(ctx context.Context, c *call) {
	var body io.Reader = bytes.NewReader(c.requestBody())
	if c.chunked && c.up > 0 {
		body = io.MultiReader(body) // of unknown length
	}
	r, _ := http.NewRequestWithContext(ctx, c.method, "http://soak"+c.path(), body)
	r.Header = c.requestFields()
	r.Header.Set("X-Forwarded-For", c.visitor())
	r.Header.Set("X-Service", fmt.Sprint(c.service))
	r.Header.Set("Cookie", cl.cookieField(c))
	if cl.protocol == grpc {
		r.Header.Set("Content-Type", "application/grpc")
	}
	response, err := cl.streams.RoundTrip(r)
	if c.response, c.err = response, err; err == nil {
		defer response.Body.Close()
		c.receiveBody()
	}
}
