package control

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"time"

	"pen/internal/base/notice"
)

// TakeoverLine is the command of a process that wants to replace this one; see Options.Takeover.
const TakeoverLine = "takeover"

// serve handles one connection: line, reply, close.
func (s *Server) serve(ctx context.Context, p *connSlot, from Peer) {
	defer s.conns.remove(p)
	defer p.conn.Close()
	line, err := s.readCommand(p.conn, &from)
	if !s.conns.pin(p) {
		return
	}
	switch {
	case errors.Is(err, errSilent):
		s.counters.silent.Add(1)
		return
	case errors.Is(err, errLong):
		s.counters.long.Add(1)
		s.refuse(p.conn, err)
	case errors.Is(err, errUnfinished):
		s.counters.unfinished.Add(1)
		s.refuse(p.conn, err)
	case errors.Is(err, errUnknownToken):
		s.counters.badTokens.Add(1)
		if s.warnings.Allow() {
			s.log.Warn("refused", "peer", from, "err", err)
		}
		s.refuse(p.conn, err)
	case err != nil:
		s.counters.broken.Add(1)
		return
	case line.text == TakeoverLine && s.takeover != nil && from.UID >= 0 && from.Level == All:
		_ = p.conn.SetDeadline(time.Time{})
		s.takeover(ctx, from, p.conn.(*net.UnixConn))
		return
	case line.text != "":
		s.counters.commands.Add(1)
		s.answer(ctx, p.conn, from, line)
	}
	s.conns.unpin(p)
	drain(p.conn)
}

// answer runs the handler and sends what it writes.
func (s *Server) answer(ctx context.Context, c net.Conn, from Peer, line command) {
	ctx, cancel := context.WithTimeout(ctx, handlerTimeout)
	defer cancel()
	out := bufio.NewWriterSize(&writer{conn: c, broken: cancel}, chunkSize)
	ctx, notices := notice.Collect(ctx)
	if line.wantsMarker {
		ctx = withAwaitingPeer(ctx, c)
	}
	text, wantsNotices := line.cutNoticesRequest()
	s.handle(ctx, from, text, withInput(out, c, from, line))
	s.deliver(out, from, text, wantsNotices, notices.Take())
	if line.wantsMarker {
		_ = out.WriteByte(endMarker) // Flush has the error
	}
	if err := out.Flush(); errors.Is(err, os.ErrDeadlineExceeded) {
		s.counters.slow.Add(1)
	}
}

// handle calls the handler and recovers from a panic, so that a bug in a command does not stop the
// traffic.
func (s *Server) handle(ctx context.Context, from Peer, line string, w io.Writer) {
	defer func() {
		if r := recover(); r != nil {
			s.counters.panics.Add(1)
			s.log.Error("control command panicked", "client", from, "command", line, "err", r, "stack", string(debug.Stack()))
			fmt.Fprintf(w, "%sinternal error; see pen's log\n", Refusal)
		}
	}()
	s.handler(ctx, from, line, w)
}

// refuse sends an error. It does not block, since the socket's send buffer is still empty.
func (s *Server) refuse(c net.Conn, why error) {
	c.SetWriteDeadline(time.Now().Add(time.Second))
	fmt.Fprintf(c, "%s%v\n", Refusal, why)
}

// writer writes in chunks with a deadline each: a long reply may take long, but only while the peer
// keeps reading.
type writer struct {
	conn   net.Conn
	broken func() // called when a write fails
}

func (w *writer) Write(b []byte) (int, error) {
	sent := 0
	for sent < len(b) {
		piece := b[sent:min(sent+chunkSize, len(b))]
		w.conn.SetWriteDeadline(time.Now().Add(chunkTimeout))
		n, err := w.conn.Write(piece)
		sent += n
		if err != nil {
			w.broken()
			return sent, err
		}
	}
	return sent, nil
}

// drain half-closes and waits briefly for the peer to close. Closing with unread input, such as
// further lines, would send a reset, which can make the peer lose the reply.
func drain(c stream) {
	if c.CloseWrite() != nil {
		return
	}
	c.SetReadDeadline(time.Now().Add(drainTime))
	io.CopyN(io.Discard, onlyReader{c}, drainSize)
}

// onlyReader hides WriterTo, which would take no account of the limit of CopyN.
type onlyReader struct{ io.Reader }

// peerOf identifies the other end of a connection.
func peerOf(c net.Conn) Peer {
	if t, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		a := t.AddrPort()
		return Peer{Addr: netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port()), UID: -1, PID: -1}
	}
	uid, pid := credentials(c)
	return Peer{UID: uid, PID: pid}
}
