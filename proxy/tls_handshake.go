package proxy

import (
	queue "container/list"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/http2"
	"pen/state"
)

// Bounds of handshakes.
const (
	handshakeTimeout = 5 * time.Second // for one, all in all
	maxHandshakes    = 1024            // under way in a service before the slow ones go
	handshakeGrace   = time.Second     // how long one may take then
)

// slowClients are those under way in a service, the oldest first. As long as they
// are few, each has its time. When they are many, who takes longer than the grace
// goes, the oldest first, so that clients that do not go on can not keep the others
// out.
type slowClients struct {
	mu    sync.Mutex // guards the rest
	byAge queue.List // of *slowClient
	timer *time.Timer

	crowded atomic.Uint64 // that had to go
}

// maxSlowClients is how many of them f bears.
func (f *frontend) maxSlowClients() int {
	return max(1, min(maxHandshakes, f.settings.Load().ConnMax/2))
}

type slowClient struct {
	began   time.Time
	abort   func()
	evicted atomic.Bool // had to go
}

// add adds a handshake, of which there should be limit at most. leave ends it from
// outside.
func (s *slowClients) add(leave func(), limit int) *queue.Element {
	return s.addBegun(time.Now(), leave, limit)
}

// addBegun is add for one that has begun before.
func (s *slowClients) addBegun(began time.Time, leave func(), limit int) *queue.Element {
	s.mu.Lock()
	defer s.mu.Unlock()
	older := s.byAge.Back()
	for older != nil && older.Value.(*slowClient).began.After(began) {
		older = older.Prev()
	}
	hs := &slowClient{began: began, abort: leave}
	var el *queue.Element
	if older == nil {
		el = s.byAge.PushFront(hs)
	} else {
		el = s.byAge.InsertAfter(hs, older)
	}
	s.evict(limit)
	return el
}

// remove takes a handshake out, and reports whether it had to go.
func (s *slowClients) remove(el *queue.Element) (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hs := el.Value.(*slowClient)
	if gone = hs.evicted.Load(); !gone {
		s.byAge.Remove(el)
	}
	return gone
}

// evict makes the slow ones go while there are more than limit, and comes back when
// the next one is slow. The caller holds mu.
func (s *slowClients) evict(limit int) {
	for s.byAge.Len() > limit {
		oldest := s.byAge.Front()
		hs := oldest.Value.(*slowClient)
		if left := handshakeGrace - time.Since(hs.began); left > 0 {
			if s.timer != nil {
				s.timer.Stop()
			}
			s.timer = time.AfterFunc(left, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.evict(limit)
			})
			return
		}
		s.byAge.Remove(oldest)
		hs.evicted.Store(true)
		s.crowded.Add(1)
		hs.abort()
	}
}

// count returns how many there are.
func (s *slowClients) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byAge.Len()
}

// cpuLimiter lets a few handshakes at a time compute, so that a flood of them
// leaves the processors to the traffic that there is. Who waits for its peer does
// not count.
type cpuLimiter chan struct{}

func (c cpuLimiter) acquire() { c <- struct{}{} }
func (c cpuLimiter) release() { <-c }

// tlsHandshake makes a TLS connection of a client's. The bare connection is the caller's
// to close, whatever comes of it.
func (c *netConn) tlsHandshake(t *certs.Store, bare net.Conn) (*tls.Conn, error) {
	f := c.frontend
	el := f.handshakes.add(c.reset, f.maxSlowClients())
	under := newTLSTransport(bare, c.engine.handshakeCPU)
	under.protocols = f.config.Load().protocols
	under.hello = helloCopies.Get().(*helloCopy)
	_ = bare.SetDeadline(time.Now().Add(handshakeTimeout))
	conn := tls.Server(under, t.Config)
	under.cpu.acquire()
	err := conn.Handshake()
	under.cpu.release()
	if err != nil && under.hello.hasFinalDot() {
		err = errFinalDot
		f.logFinalDot(c.client)
	}
	under.hello.release()
	under.cpu, under.hello = nil, nil
	if f.handshakes.remove(el) {
		return nil, errCrowded
	}
	if err != nil {
		return nil, err
	}
	return conn, bare.SetDeadline(time.Time{})
}

var httpProtocols = []string{http2.Protocol, "http/1.1"}

// clientProtocols are those that clients may choose by ALPN. HTTP/2 is offered unasked only at a state level
// at which an operator can turn it off.
func clientProtocols(settings *state.Settings, level state.Level) []string {
	switch {
	case settings.Dummy:
	case settings.ALPN != "":
		return strings.Split(settings.ALPN, ",")
	case settings.HTTP.Heads && level >= 3:
		return httpProtocols
	}
	return nil
}

var errCrowded = errors.New("too slow while many wait")

// handshakeCause is why a client did not come through the handshake.
func handshakeCause(err error) Cause {
	switch {
	case errors.Is(err, errCrowded):
		return HandshakeCrowded
	case errors.Is(err, certs.ErrNoCertificate):
		return NoCertificate
	case timedOut(err):
		return HandshakeTimeout
	}
	return HandshakeFailed
}

func timedOut(err error) bool {
	ne, ok := errors.AsType[net.Error](err)
	return ok && ne.Timeout()
}

// terminateTLS ends a client's TLS. It reports whether the handshake has succeeded.
func (c *netConn) terminateTLS(t *certs.Store) bool {
	f := c.frontend
	conn, err := c.tlsHandshake(t, c.conns[clientSide])
	if err != nil {
		c.setCause(f.reject(handshakeCause(err), c.client))
		c.engine.debugConn("no handshake", f, c.number, c.client, slog.Any("err", err))
		f.logHint(expectsTLS, c.client, tlsHint(err))
		return false
	}
	f.protocolHints[expectsTLS].markValid()
	c.mu.Lock()
	c.conns[clientSide], c.clientTLS = conn, conn
	c.mu.Unlock()
	return true
}
