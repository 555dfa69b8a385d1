package streams

import (
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/net/websocket"
)

// Server is the far end of streams. The zero value is ready for use.
type Server struct {
	corrupted atomic.Int64
	running   sync.WaitGroup

	mu     sync.Mutex // guards the rest
	open   map[io.Closer]bool
	closed bool
}

// Serve answers streams on ln in the background, until Close.
func (s *Server) Serve(ln net.Listener) {
	s.start(ln, func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			s.start(c, func() { s.answer(c) })
		}
	})
}

// ServeWeb answers HTTP on ln in the background, until Close: streams in WebSockets, and any other
// request with its own body.
func (s *Server) ServeWeb(ln net.Listener) {
	web := &http.Server{Handler: http.HandlerFunc(s.answerHTTP)}
	s.start(web, func() { web.Serve(ln) })
}

func (s *Server) answerHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		if body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBlock)); err == nil {
			w.Write(body)
		}
		return
	}
	websocket.Handler(func(c *websocket.Conn) {
		c.PayloadType = websocket.BinaryFrame
		<-s.start(c, func() { s.answer(c) })
	}).ServeHTTP(w, r)
}

// start runs f in the background, and closes c when f returns or the server is closed. The channel
// is closed after that.
func (s *Server) start(c io.Closer, f func()) <-chan struct{} {
	done := make(chan struct{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		c.Close()
		close(done)
		return done
	}
	if s.open == nil {
		s.open = map[io.Closer]bool{}
	}
	s.open[c] = true
	s.running.Go(func() {
		defer close(done)
		f()
		c.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, c)
	})
	return done
}

// answer serves one stream until it ends.
func (s *Server) answer(c io.ReadWriter) {
	g, err := readGreeting(c)
	if err != nil {
		if errors.Is(err, ErrCorrupted) {
			s.corrupted.Add(1)
		}
		return
	}
	up, down := g.sequences()
	if g.Up == 0 {
		down.sendEvery(c, g.Every)
		return
	}
	for err == nil {
		if err = up.receive(c); err == nil {
			err = down.send(c)
		}
	}
	if errors.Is(err, ErrCorrupted) {
		s.corrupted.Add(1)
		// A wrong answer tells the client.
		block := down.next()
		block[0]++
		c.Write(block)
	}
}

// Corrupted is the number of streams on which the server has received a wrong byte. Their clients
// report that too, unless the connection broke at the same time.
func (s *Server) Corrupted() int { return int(s.corrupted.Load()) }

// Close closes the listeners and all connections.
func (s *Server) Close() {
	s.mu.Lock()
	open := s.open
	s.open, s.closed = nil, true
	s.mu.Unlock()
	for c := range open {
		c.Close()
	}
	s.running.Wait()
}
