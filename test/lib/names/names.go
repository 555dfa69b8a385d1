// Package names is a name server for tests and trials, which can lose its names.
package names

import (
	"net"
	"net/netip"
	"sync"

	"golang.org/x/net/dns/dnsmessage"
)

// Server answers every question for A with the addresses that it has now; with none
// there is no such name.
type Server struct {
	conn net.PacketConn
	done chan struct{}

	mu    sync.Mutex // guards the rest
	addrs []netip.Addr
	fault Fault
	asked int
}

// Fault is what a name server does instead of its work.
type Fault uint8

// The faults.
const (
	None   Fault = iota
	Gone         // it says that there is no such name
	Failed       // it says that it has failed
	Silent       // it says nothing
)

func (f Fault) String() string {
	return [...]string{"", "there is no such name", "the name server fails", "the name server is silent"}[f]
}

// Serve answers on conn until Close.
func Serve(conn net.PacketConn) *Server {
	s := &Server{conn: conn, done: make(chan struct{})}
	go s.run()
	return s
}

// Close closes the connection.
func (s *Server) Close() {
	s.conn.Close()
	<-s.done
}

func (s *Server) run() {
	defer close(s.done)
	b := make([]byte, 512)
	for {
		size, from, err := s.conn.ReadFrom(b)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(b[:size]) != nil || len(m.Questions) != 1 || !s.answer(&m) {
			continue
		}
		if reply, err := m.Pack(); err == nil {
			_, _ = s.conn.WriteTo(reply, from)
		}
	}
}

// answer makes an answer of a question, unless there is none.
func (s *Server) answer(m *dnsmessage.Message) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
	switch {
	case s.fault == Silent:
		return false
	case s.fault == Failed:
		m.RCode = dnsmessage.RCodeServerFailure
		return true
	case s.fault == Gone, len(s.addrs) == 0:
		m.RCode = dnsmessage.RCodeNameError
		return true
	}
	for _, a := range s.addrs {
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: a.As4()},
			})
		}
	}
	return true
}

// Say changes the name's addresses.
func (s *Server) Say(hosts ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addrs = nil
	for _, h := range hosts {
		s.addrs = append(s.addrs, netip.MustParseAddr(h))
	}
}

// Fail makes it do that instead of its work, until None.
func (s *Server) Fail(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

// Asked is how many questions there were.
func (s *Server) Asked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}
