// Package control is the control port as a protocol: a peer connects over TCP or a Unix socket,
// sends one line, and gets the reply and the end of the stream.
//
// No peer can block another one, or the operator, for ever: every wait has a timeout, every table a
// bound, and every refusal is counted. The caller decides what the lines mean, which level each
// needs, and which addresses may connect (control_acl, see internal/daemon/control_acl.go).
package control

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The bounds of the protocol.
const (
	MaxLine  = 4096 // bytes of a command, without its terminator
	MaxPeers = 64   // connections at once

	lineTimeout    = 5 * time.Second  // from accept to the end of the line
	handlerTimeout = 25 * time.Second // for a handler; less than a client's timeout
	chunkTimeout   = 10 * time.Second // for the peer to read one chunk of the reply
	chunkSize      = 32 << 10
	drainTime      = time.Second // for the peer to close after the reply
	drainSize      = 2 << 20     // what it may still send meanwhile
	graceTime      = 2 * time.Second
)

// Peer is the sender of a command.
type Peer struct {
	Addr netip.AddrPort // unmapped; invalid for a Unix socket
	// UID and PID of a peer on a Unix socket when it connected, or -1 where the
	// system does not tell.
	UID, PID int

	Name  string // of its token; empty: it has none
	Level Level  // what it may do; the handler enforces it
}

// String names the peer for logs and records.
func (p Peer) String() string {
	switch {
	case p.Addr.IsValid():
		return p.Addr.String()
	case p.UID < 0:
		return "unix"
	}
	return fmt.Sprintf("unix uid %d pid %d", p.UID, p.PID)
}

// Handler answers one line, which comes without its terminator and is never empty. What it writes
// to w is streamed to the peer, so a long reply needs no memory. A write fails when the peer is
// gone or stops reading; the handler may give up then. ctx ends after 25 s, when a write has
// failed, and when the server stops; after that a handler may only write. Handlers run
// concurrently. ctx takes warnings and hints for the peer, see package notice.
type Handler func(ctx context.Context, from Peer, line string, w io.Writer)

// Options of a Server.
type Options struct {
	Handler Handler
	// Allow is asked about the address of every peer that does not come over a
	// Unix socket. Nil allows all.
	Allow func(netip.Addr) bool
	// LogFilter returns the function that removes secrets from the notices about a line before they are
	// logged. Nil removes nothing.
	LogFilter func(line string) func(string) string
	// Inherited are sockets that another process has opened.
	Inherited Sockets
	// Takeover is called with the Unix socket connection of a process that wants to replace this
	// one, and returns when it is done with it. Nil disables takeovers.
	Takeover func(context.Context, Peer, *net.UnixConn)
	Log      *slog.Logger // nil: none
}

// Server answers on a control port.
type Server struct {
	handler   Handler
	logFilter func(line string) func(string) string
	allow     func(netip.Addr) bool
	log       *slog.Logger
	takeover  func(context.Context, Peer, *net.UnixConn)
	port      Port
	conns     connLimiter
	counters  counters
	access    atomic.Pointer[Access]
	warnings  LogLimiter
	serving   sync.WaitGroup
	stop      sync.Once
	stopped   chan struct{}
	left      atomic.Bool // another process listens now
}

// New makes a server that listens nowhere yet. The caller closes it, or runs it.
func New(o Options) *Server {
	s := &Server{
		handler:   o.Handler,
		logFilter: o.LogFilter,
		allow:     o.Allow,
		takeover:  o.Takeover,
		log:       o.Log,
		port:      Port{Inherited: o.Inherited},
		stopped:   make(chan struct{}),
	}
	s.SetAccess(Access{Anonymous: All})
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.logFilter == nil {
		s.logFilter = func(string) func(string) string { return strings.Clone }
	}
	if s.allow == nil {
		s.allow = func(netip.Addr) bool { return true }
	}
	return s
}

// Listen opens or moves the control port; open connections are not affected. Nothing is answered
// before Run. text has one of the forms that Resolve takes; empty closes the port. Unless
// restricted, which means that the access list has entries, only loopback addresses and Unix
// sockets are allowed. An error leaves everything as it was.
func (s *Server) Listen(ctx context.Context, text string, restricted bool) error {
	if text == "" {
		return s.port.move(nil)
	}
	a, err := Resolve(ctx, text)
	if err != nil {
		return err
	}
	if err := a.CheckExposure(restricted); err != nil {
		return err
	}
	return s.port.moveTo(ctx, a)
}

// Addr returns the address that is listened on, the first if there are several:
// a path, or an address with the port that port 0 became; empty: none.
func (s *Server) Addr() string {
	if a := s.port.Addr(); a != nil {
		return a.String()
	}
	return ""
}

// Sockets returns the listening sockets. The server keeps ownership.
func (s *Server) Sockets() Sockets { return s.port.Sockets() }

// Chown gives the Unix socket to the user that the process is going to become. Call it before
// chroot. For TCP it does nothing.
func (s *Server) Chown(uid, gid int) error {
	a, ok := s.port.Addr().(*net.UnixAddr)
	if !ok {
		return nil
	}
	return os.Lchown(a.Name, uid, gid)
}

// Close stops listening and removes the Unix socket, if the path still leads to
// the one that this server made. Connections are left to Run, which returns.
func (s *Server) Close() error {
	s.stop.Do(func() {
		s.port.Close()
		close(s.stopped)
	})
	return nil
}

// OwnInherited is called when the other process has given the inherited sockets up. Until then, Close
// leaves the file of a Unix socket to that process.
func (s *Server) OwnInherited() { s.port.setShared(false) }

// CloseAfterTakeover is Close after a takeover: the other process keeps using the sockets, so the
// file of a Unix socket stays. Clients that have already connected are still answered here, and
// notice no interruption.
func (s *Server) CloseAfterTakeover() {
	s.left.Store(true)
	s.port.setShared(true)
	_ = s.Close() // never fails
}

// Run answers until ctx ends or Close is called. Replies in progress get two more seconds; after
// Leave, so do connections that have not sent their command yet.
func (s *Server) Run(ctx context.Context) error {
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	s.port.Serve(func(l net.Listener) { s.accept(serving, l) })
	select {
	case <-ctx.Done():
	case <-s.stopped:
	}
	_ = s.Close() // never fails
	s.port.Wait()
	if !s.left.Load() {
		cancel()
		s.conns.closeIdle()
	}
	s.finish()
	return nil
}

// finish waits for the open connections, and closes them after graceTime.
func (s *Server) finish() {
	force := time.AfterFunc(graceTime, s.conns.closeAll)
	defer force.Stop()
	s.serving.Wait()
}
