//go:build linux

package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Server is a web server. It answers every request with its name and the address
// that the request came from, which tells the node; one for /forwarded with its name
// and for whom the request says that it comes.
type Server struct {
	Name string // web1
	Addr netip.Addr

	lab *Lab
	web *http.Server
	ln  *net.TCPListener

	mu     sync.Mutex    // guards the rest
	hung   chan struct{} // closed when it answers again; nil: it does
	frozen bool          // it does not even accept
}

// Start makes a stopped server answer again.
func (s *Server) Start() error {
	if s.web != nil {
		return nil
	}
	err := s.lab.web.do(func() error {
		ln, err := net.Listen("tcp4", netip.AddrPortFrom(s.Addr, Port).String())
		if err == nil {
			s.ln = ln.(*net.TCPListener)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("server %s: %w", s.Name, err)
	}
	s.web = &http.Server{Handler: s, ReadHeaderTimeout: 5 * time.Second}
	go s.web.Serve(&acceptor{s.ln, s})
	return nil
}

// Stop ends the server and its connections.
func (s *Server) Stop() {
	if s.web != nil {
		s.Resume()
		s.web.Close()
		s.web = nil
	}
}

// Hang lets the server accept, read, and answer nobody, until Resume.
func (s *Server) Hang() { s.halt(false) }

// Freeze does to the server what SIGSTOP does to a process: its kernel accepts for it
// until so many connections wait, and then lets no more begin. Resume ends it.
func (s *Server) Freeze(backlog int) error {
	s.halt(true)
	return s.room(backlog)
}

// Resume lets a server go on that hangs or is frozen.
func (s *Server) Resume() error {
	s.mu.Lock()
	if s.hung != nil {
		close(s.hung)
	}
	s.hung, s.frozen = nil, false
	s.mu.Unlock()
	return s.room(unix.SOMAXCONN)
}

func (s *Server) halt(frozen bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hung == nil {
		s.hung = make(chan struct{})
	}
	s.frozen = frozen
}

// wait returns when the server does not hang; for who accepts, when it is not frozen.
func (s *Server) wait(accepts bool) {
	s.mu.Lock()
	hung := s.hung
	if accepts && !s.frozen {
		hung = nil
	}
	s.mu.Unlock()
	if hung != nil {
		<-hung
	}
}

// room is how many connections may wait to be accepted.
func (s *Server) room(backlog int) error {
	raw, err := s.ln.SyscallConn()
	if err != nil {
		return err
	}
	var listening error
	err = raw.Control(func(fd uintptr) { listening = unix.Listen(int(fd), backlog) })
	return errors.Join(err, listening)
}

// acceptor is a listener that freezes with its server.
type acceptor struct {
	*net.TCPListener
	s *Server
}

func (a *acceptor) Accept() (net.Conn, error) {
	c, err := a.TCPListener.Accept()
	a.s.wait(true)
	return c, err
}

// ServeHTTP is the answer.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.wait(false)
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	if r.URL.Path == "/forwarded" {
		from = strings.Join(r.Header.Values("X-Forwarded-For"), ", ")
	}
	if r.URL.Path == "/error" {
		w.WriteHeader(http.StatusInternalServerError)
	}
	fmt.Fprintf(w, "%s %s\n", s.Name, from)
}

// OnServers runs f on a thread of the servers' machine: sockets that it makes are
// there. f must not call it again.
func (l *Lab) OnServers(f func() error) error { return l.web.do(f) }

// RunServers runs a program on the servers' machine to its end and returns all that it
// has written.
func (l *Lab) RunServers(ctx context.Context, argv ...string) (string, error) {
	return l.web.run(ctx, l.Dir, argv...)
}
