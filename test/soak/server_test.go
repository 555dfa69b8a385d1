//go:build linux

package soak

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

// evidence is what the servers know of a call. It is guarded by world.mu.
type evidence struct {
	runs      []run
	after     []fault // of requests that preceded it on a server connection, and affect it
	wrongBody bool
}

// run is one execution of a call.
type run struct {
	link      *link
	client    string    // by X-Forwarded-For
	answering time.Time // when the response was begun
}

// link is a connection from pen to a server.
type link struct {
	server   int
	accepted time.Time
	source   string
	name     string // by SNI; empty without TLS
	proxy    bool
	header   string // the PROXY header

	socket *net.TCPConn
	conn   net.Conn // with TLS, if pen speaks that
}

// server speaks HTTP/1 and HTTP/2, with or without TLS and a PROXY header, as pen begins.
type server struct {
	*world
	index    int
	listener net.Listener
	accepts  sync.WaitGroup
	serving  sync.WaitGroup
	links    []*link // guarded by world.mu
}

func (s *server) start() (err error) {
	if s.listener, err = net.Listen("tcp", serverAddr(s.block, s.index)); err != nil {
		return err
	}
	s.accepts.Go(func() {
		for {
			conn, err := s.listener.Accept()
			if err != nil {
				return
			}
			l := &link{server: s.index, accepted: time.Now(), socket: conn.(*net.TCPConn)}
			l.source, _, _ = net.SplitHostPort(conn.RemoteAddr().String())
			s.mu.Lock()
			s.links = append(s.links, l)
			s.mu.Unlock()
			s.serving.Go(func() { s.serve(l) })
		}
	})
	return nil
}

// stop closes the listener and all connections, as the end of a process does.
func (s *server) stop() {
	s.listener.Close()
	s.accepts.Wait()
	for _, l := range s.links {
		l.socket.Close()
	}
	s.serving.Wait()
}

// buffered is a connection of which some input has been looked at.
type buffered struct {
	net.Conn
	in *bufio.Reader
}

func (b buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

func begins(in *bufio.Reader, prefix string) bool {
	b, _ := in.Peek(len(prefix))
	return string(b) == prefix
}

func (s *server) serve(l *link) {
	defer l.socket.Close()
	in := bufio.NewReader(l.socket)
	if l.conn, l.proxy = l.socket, begins(in, "PROXY"); l.proxy {
		l.header, _ = in.ReadString('\n')
	}
	if begins(in, "\x16") {
		secure := tls.Server(buffered{l.socket, in}, s.serverTLS)
		if secure.Handshake() != nil {
			return
		}
		l.conn, l.name, in = secure, secure.ConnectionState().ServerName, bufio.NewReader(secure)
	}
	if begins(in, "PRI") {
		s.serveGRPC(l, in)
		return
	}
	for before := (&call{}); before != nil; {
		before = s.serveRequest(l, in, before)
	}
}

// callAt returns the call with that path, or nil.
func (s *server) callAt(target string) *call {
	if id, err := strconv.Atoi(path.Base(target)); err == nil && id >= 0 && id < len(s.calls) {
		return s.calls[id]
	}
	return nil
}

// begin records a run of c, and returns its number.
func (s *server) begin(c *call, l *link, r *http.Request) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.runs = append(c.runs, run{link: l, client: r.Header.Get("X-Forwarded-For")}); len(c.runs) == 1 {
		close(c.arrived)
	}
	return len(c.runs) - 1
}

// readBody reports whether the request's body has arrived whole.
func (s *server) readBody(c *call, r *http.Request) bool {
	body, err := io.ReadAll(r.Body)
	if want := c.requestBody(); !bytes.HasPrefix(want, body) || err == nil && len(body) < len(want) {
		s.mu.Lock()
		defer s.mu.Unlock()
		c.wrongBody = true
	}
	return err == nil
}

// answer returns the status and the fields of the response to a run.
func (s *server) answer(c *call, run int) (int, http.Header) {
	time.Sleep(c.delay)
	s.mu.Lock()
	defer s.mu.Unlock()
	c.runs[run].answering = time.Now()
	return c.wantedStatus(), http.Header{"X-Call": {strconv.Itoa(c.id)}, "X-Run": {strconv.Itoa(run)}, "Content-Type": {c.contentType()}}
}

func (c *call) wantedStatus() int {
	if c.fault.in(unread, early) {
		return http.StatusForbidden
	}
	return http.StatusOK
}

// surplusOf returns what the server sends beyond its response to c.
func surplusOf(c *call) string {
	if c.fault.in(surplus, lateSurplus) {
		return c.secret() + pickBy(c.id, "", "\n", "\r\n\r\n")
	}
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nX-Call: %d\r\nX-Surplus: %s\r\nContent-Length: 0\r\n\r\n", c.id, c.fault)
}

func pickBy(n int, from ...string) string { return from[n%len(from)] }

// serveRequest serves the request that follows the call before. It returns the request's call, or
// nil if the connection ends.
func (s *server) serveRequest(l *link, in *bufio.Reader, before *call) *call {
	line, err := in.ReadString('\n')
	if err != nil {
		return nil
	}
	words := strings.Fields(line)
	if len(words) != 3 || !slices.Contains([]string{"GET", "HEAD", "PUT", "POST"}, words[0]) || s.callAt(words[1]) == nil {
		fmt.Fprintf(l.conn, "HTTP/1.1 501 No\r\nX-Unknown: %.100q\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", line)
		return nil
	}
	c := s.callAt(words[1])
	var out bytes.Buffer
	if before.fault.in(crosses, lateSurplus, lateAnswer) {
		s.mu.Lock()
		c.after = append(c.after, before.fault)
		s.mu.Unlock()
		if before.fault == crosses {
			return l.end(before)
		}
		out.WriteString(surplusOf(before))
	}
	r, err := readRequest(line, in)
	if err != nil {
		return nil
	}
	run := s.begin(c, l, r)
	switch {
	case !c.fault.in(unread, early) && !s.readBody(c, r):
		return nil
	case c.fault == silent:
		io.Copy(io.Discard, in)
		return nil
	case c.fault == crashes && run == 0:
		return l.end(c)
	}
	last := r.Close || c.fault.in(closes, unframed, early)
	s.appendResponse(&out, c, run, last)
	if c.fault.in(surplus, secondAnswer) {
		out.WriteString(surplusOf(c))
	}
	switch _, err := l.conn.Write(out.Bytes()); {
	case err != nil, c.fault == short, c.fault == early && c.resets:
		return l.end(c)
	case last, c.fault == hangsUp:
		l.conn.(interface{ CloseWrite() error }).CloseWrite()
		l.socket.CloseWrite()
		io.Copy(io.Discard, in) // a close with unread input would be a reset
		return nil
	}
	return c
}

// readRequest is http.ReadRequest for a request whose first line has been read from in.
func readRequest(head string, in *bufio.Reader) (*http.Request, error) {
	for !strings.HasSuffix(head, "\r\n\r\n") {
		line, err := in.ReadString('\n')
		if err != nil {
			return nil, err
		}
		head += line
	}
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head)))
	if err != nil {
		return nil, err
	}
	r.Body = io.NopCloser(&requestBody{in: in, left: r.ContentLength, chunks: httputil.NewChunkedReader(in)})
	return r, nil
}

// requestBody reads a body with a length, or a chunked one without trailers if left is negative.
type requestBody struct {
	in     *bufio.Reader
	left   int64
	chunks io.Reader
}

func (b *requestBody) Read(p []byte) (n int, err error) {
	switch {
	case b.left == 0:
		return 0, io.EOF
	case b.left > 0:
		n, err = b.in.Read(p[:min(int64(len(p)), b.left)])
		b.left -= int64(n)
	default:
		if n, err = b.chunks.Read(p); err == io.EOF {
			b.left = 0
			_, err = b.in.Discard(len("\r\n"))
		}
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// end prepares the close that c has drawn.
func (l *link) end(c *call) *call {
	if c.resets {
		l.socket.SetLinger(0)
	}
	return nil
}

func (s *server) appendResponse(out *bytes.Buffer, c *call, run int, last bool) {
	status, fields := s.answer(c, run)
	fields.Set("Connection", "keep-alive")
	if last {
		fields.Set("Connection", "close")
	}
	body := c.responseBody()
	switch {
	case c.fault == unframed:
	case c.chunked && c.method != "HEAD":
		fields.Set("Transfer-Encoding", "chunked")
		body = chunks(body)
	default:
		fields.Set("Content-Length", strconv.Itoa(len(body)))
	}
	if c.fault == short {
		body = body[:len(body)/2]
	}
	fmt.Fprintf(out, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	fields.Write(out)
	out.WriteString("\r\n")
	out.Write(body)
}

func chunks(body []byte) (out []byte) {
	for chunk := range slices.Chunk(body, len(body)/3+1) {
		out = fmt.Appendf(out, "%x\r\n%s\r\n", len(chunk), chunk)
	}
	return append(out, "0\r\n\r\n"...)
}

func (s *server) serveGRPC(l *link, in *bufio.Reader) {
	handler := func(w http.ResponseWriter, r *http.Request) {
		c := s.callAt(r.URL.Path)
		run := s.begin(c, l, r)
		switch {
		case c.fault != early && !s.readBody(c, r):
			panic(http.ErrAbortHandler)
		case c.fault == silent:
			<-r.Context().Done()
			return
		case c.fault == crashes:
			l.end(c)
			l.socket.Close()
			return
		}
		status, fields := s.answer(c, run)
		maps.Copy(w.Header(), fields)
		w.Header().Set("Content-Type", "application/grpc+json") // not a text type, despite its suffix
		w.WriteHeader(status)
		if body := c.responseBody(); c.fault == short {
			w.Write(body[:len(body)/2])
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		} else {
			w.Write(body)
		}
	}
	//nolint:staticcheck // package http serves only listeners, and this connection has been looked into
	new(http2.Server).ServeConn(buffered{l.conn, in}, &http2.ServeConnOpts{Handler: http.HandlerFunc(handler), BaseConfig: &http.Server{ErrorLog: quiet}})
}
