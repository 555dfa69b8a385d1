package control

import (
	"context"
	"net"
)

// accept takes connections from one listener until that is closed.
func (s *Server) accept(ctx context.Context, l net.Listener) {
	failed := func(err error) {
		s.counters.accept.Add(1)
		if s.warnings.Allow() {
			s.log.Warn("accept on the control port", "err", err)
		}
	}
	for {
		c, err := Accept(l, s.stopped, failed)
		if err != nil {
			return
		}
		s.admit(ctx, c.(stream))
	}
}

// stream is what TCP and Unix connections have in common.
type stream interface {
	net.Conn
	CloseWrite() error
}

// admit starts to serve a connection, or closes it. The daemon says which addresses may connect
// (control_acl), and package commands what a client may then do.
func (s *Server) admit(ctx context.Context, c stream) {
	from := peerOf(c)
	if from.Addr.IsValid() && !s.allow(from.Addr.Addr()) {
		s.counters.denied.Add(1)
		if s.warnings.Allow() {
			s.log.Warn("do_ctrl: not from there", "client", from.Addr.Addr())
		}
		c.Close()
		return
	}
	p := &connSlot{conn: c, idle: true}
	displaced, ok := s.conns.add(p)
	if displaced != nil {
		s.counters.displaced.Add(1)
		displaced.Close()
	}
	if !ok {
		s.counters.full.Add(1)
		s.refuse(c, errFull)
		c.Close()
		return
	}
	s.serving.Go(func() { s.serve(ctx, p, from) })
}
