package records

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pen/cluster"
)

// idleTime is how long a caller keeps an unused connection. The other end waits twice as long.
const idleTime = 5 * time.Second

// errNoHandler answers a Call for a topic without a handler.
var errNoHandler = errors.New("it does not answer such requests")

// Call sends a request to the peer's handler and returns its reply, or the text of its error. It
// uses a kept connection that carries no table, and returns when ctx ends, or after two seconds of
// silence. If a kept connection turns out to be broken the request is sent again, so the handler may
// see it twice. Call fails at once with cluster.ErrNotAlive.
func (x *Exchange) Call(ctx context.Context, peer cluster.ID, t Topic, request []byte) ([]byte, error) {
	if len(request) > MaxValue {
		return nil, fmt.Errorf("request of %d bytes, the limit is %d", len(request), MaxValue)
	}
	to := route{peer, t}
	if s := x.idle.take(to); s != nil {
		reply, err := x.call(ctx, to, s, request)
		if _, replied := errors.AsType[remoteError](err); err == nil || replied || ctx.Err() != nil {
			return reply, err
		}
	}
	c, err := x.cluster.DialRecords(ctx, peer)
	if err != nil {
		return nil, err
	}
	s := newStream(c)
	s.writeOpening(forCalls, t)
	return x.call(ctx, to, s, request)
}

// call makes one request, and keeps or closes the stream.
func (x *Exchange) call(ctx context.Context, to route, s *stream, request []byte) ([]byte, error) {
	unwatch := context.AfterFunc(ctx, s.close)
	writeBytes(s.w, request)
	reply, err := s.awaitReply()
	if !unwatch() {
		return nil, context.Cause(ctx)
	}
	if _, replied := errors.AsType[remoteError](err); err == nil || replied {
		x.idle.keep(to, s)
	} else {
		s.close()
	}
	return reply, err
}

// answer serves a peer's requests until the stream ends.
func (x *Exchange) answer(from route, s *stream) {
	s.conn.limit = 2 * idleTime
	for {
		request, err := readBytes(s.r, MaxValue)
		if err != nil || s.writeReply(x.handle(from, request)) != nil {
			return
		}
	}
}

func (x *Exchange) handle(from route, request []byte) ([]byte, error) {
	x.mu.Lock()
	h := x.handlers[from.topic]
	x.mu.Unlock()
	if h == nil {
		return nil, errNoHandler
	}
	reply, err := h(from.peer, request)
	if len(reply) > MaxValue {
		return nil, fmt.Errorf("reply of %d bytes, the limit is %d", len(reply), MaxValue)
	}
	return reply, err
}

// idleConns keeps one unused stream for each route.
type idleConns struct {
	mu      sync.Mutex // guards what follows
	streams map[route]idleConn
	closed  bool
}

type idleConn struct {
	stream *stream
	expiry *time.Timer // closes the stream
}

// take returns the kept stream; nil: there is none.
func (p *idleConns) take(to route) *stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.streams[to]
	delete(p.streams, to)
	if !ok || !c.expiry.Stop() {
		return nil
	}
	return c.stream
}

// keep stores a stream in place of the one that was kept.
func (p *idleConns) keep(to route, s *stream) {
	p.mu.Lock()
	surplus := s
	if !p.closed {
		if p.streams == nil {
			p.streams = map[route]idleConn{}
		}
		old, ok := p.streams[to]
		if surplus = nil; ok && old.expiry.Stop() {
			surplus = old.stream
		}
		p.streams[to] = idleConn{s, time.AfterFunc(idleTime, func() { p.expire(to, s) })}
	}
	p.mu.Unlock()
	if surplus != nil {
		surplus.close()
	}
}

// expire closes and forgets a kept stream: its peer may have left the cluster.
func (p *idleConns) expire(to route, s *stream) {
	p.mu.Lock()
	if p.streams[to].stream == s {
		delete(p.streams, to)
	}
	p.mu.Unlock()
	s.close()
}

func (p *idleConns) shutDown() {
	p.mu.Lock()
	all := p.streams
	p.streams = nil
	p.closed = true
	p.mu.Unlock()
	for _, c := range all {
		c.expiry.Stop()
		c.stream.close()
	}
}
