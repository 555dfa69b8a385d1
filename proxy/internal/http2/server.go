// Package http2 serves a client that speaks HTTP/2, by package net/http. Its requests go on to
// servers as HTTP/1.1, calls of gRPC as HTTP/2. Each head passes the parser of package http1, so
// both versions have the same rules.
//
// It opens no connection and knows nothing of services: the caller decides where a request goes.
package http2

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/http1"
)

// Protocol is its name in ALPN.
const Protocol = "h2"

// Bounds of one client.
const (
	maxStreams    = 128
	maxHeaderList = 4 * http1.MaxHeadSize // beyond it package http ends the connection; up to it the parser answers 431
	maxFrame      = 16 << 10
	streamWindow  = 64 << 10                  // buffered per body
	connWindow    = maxStreams * streamWindow // 8 MiB; with less, bodies that wait could stall the others
	idleTime      = 75 * time.Second          // without a request; with HTTP/1 the server closes idle connections
)

// Server serves one connection. Its functions are called by many goroutines at once.
type Server struct {
	Rewriter http1.Rewriter
	// Dispatch returns the upstream for the request with that head, or else a response.
	Dispatch func(ctx context.Context, head []byte) (*Upstream, *http1.Response)
	// OnFault is called for each request that is refused as malformed.
	OnFault func(http1.Fault)
	// HeadTime is how long the client may take until its first request.
	HeadTime time.Duration
	// OnBegin is called when the wait for the first request is over.
	OnBegin func()

	requests atomic.Int32 // under way
}

// silent keeps package http from writing what clients do to the log.
var silent = log.New(io.Discard, "", 0)

// Serve serves conn, on which the caller handles TLS, and returns when conn is closed. When the
// draining context is done, the client is told (GOAWAY) to use a new connection for further
// requests.
func (s *Server) Serve(draining context.Context, conn net.Conn) {
	open, closed := context.WithCancel(context.Background())
	defer closed()
	srv := &http.Server{
		Protocols: onlyHTTP2(), ErrorLog: silent, DisableGeneralOptionsHandler: true,
		MaxHeaderBytes: maxHeaderList, ReadHeaderTimeout: s.HeadTime, IdleTimeout: idleTime,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: maxStreams, MaxReadFrameSize: maxFrame,
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow,
		},
	}
	// A server that is shut down before it has begun would not even take the first request.
	begun := make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begin()
		s.serveRequest(w, r)
	})
	srv.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed()
			begin()
		}
	}
	_ = srv.Serve(&oneConn{conn: conn}) // returns when it has handed conn to a goroutine
	draining, drain := context.WithCancel(draining)
	defer drain()
	select {
	case <-begun:
	case <-time.After(s.HeadTime):
		drain()
	}
	s.OnBegin()
	select {
	case <-open.Done():
	case <-draining.Done():
		_ = srv.Shutdown(open)
		<-open.Done()
	}
}

// Idle reports whether no request is under way.
func (s *Server) Idle() bool { return s.requests.Load() == 0 }

func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	defer s.requests.Add(-1)
	if r.Method == http.MethodConnect {
		respond(w, noTunnel)
		return
	}
	head, fault := s.rewrite(r)
	if fault != http1.FaultNone {
		s.OnFault(fault)
		respond(w, fault.ErrorResponse())
		return
	}
	upstream, response := s.Dispatch(r.Context(), head)
	if response != nil {
		respond(w, response)
		return
	}
	upstream.forward(w, r, head)
}

var noTunnel = http1.TextResponse(http.StatusNotImplemented, "CONNECT needs HTTP/1.1 here")

// rewrite returns the request's head as it is forwarded. Package http has already rejected line
// ends in its parts.
func (s *Server) rewrite(r *http.Request) ([]byte, http1.Fault) {
	for name := range r.Trailer {
		if !http1.MayBeTrailer([]byte(name)) {
			return nil, http1.FaultTrailer
		}
	}
	head := append(make([]byte, 0, 1<<10), r.Method+" "+r.RequestURI+" HTTP/1.1\r\nHost: "+r.Host+"\r\n"...)
	for name, values := range r.Header {
		for _, value := range values {
			if name != "Host" || value != r.Host {
				head = append(append(append(append(head, name...), ": "...), value...), "\r\n"...)
			}
		}
	}
	parser := http1.RequestParser{Rewriter: s.Rewriter}
	out, _, _, fault := parser.Next(make([]byte, 0, len(head)+128), append(head, "\r\n"...))
	return out, fault
}

func respond(w http.ResponseWriter, r *http1.Response) {
	w.Header().Set("Content-Type", r.ContentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(r.Body)))
	w.WriteHeader(r.Status)
	io.WriteString(w, r.Body)
}

func onlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

// oneConn is a listener that has one connection, and is closed then.
type oneConn struct {
	conn     net.Conn
	accepted bool
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.accepted {
		return nil, net.ErrClosed
	}
	l.accepted = true
	return l.conn, nil
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return l.conn.LocalAddr() }
