//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
)

// secureLoad generates clients that talk TLS: a goroutine for each, with package
// tls. What they cost does not count, only what the proxy needs for them.
type secureLoad struct {
	job      loadJob
	config   *tls.Config
	message  [messageSize]byte
	request  []byte   // as in load
	exchange exchange // in their place with HTTP/2

	ops, bytes, failures atomic.Uint64
	standing             atomic.Int64 // connections of clients that stay, which have had an answer

	mu      sync.Mutex // guards the rest
	latency histogram
	first   string // what the first failure was
	held    []net.Conn
}

// newSecureLoad makes clients that want TLS 1.3 with X25519, which all proxies can
// do, and never resume a session. AES-128-GCM is the first that package tls offers.
func newSecureLoad(job loadJob) *secureLoad {
	l := &secureLoad{job: job, config: &tls.Config{
		InsecureSkipVerify: true, // nobody here is somebody else
		MinVersion:         tls.VersionTLS13,
		CurvePreferences:   []tls.CurveID{tls.X25519},
	}}
	l.request = l.message[:]
	if job.Mode.http() {
		l.message, l.request = newMessage(), []byte(pageRequest)
	}
	if job.Mode.http2() {
		l.config.NextProtos, l.exchange = []string{"h2"}, newExchange(job.Mode)
	}
	return l
}

func (l *secureLoad) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.held {
		c.Close()
	}
}

// run measures once. Connections to hold stay open until close.
func (l *secureLoad) run(ctx context.Context) (outcome, error) {
	switch {
	case l.job.Mode == crowdTLS:
		return l.crowd(ctx)
	case l.job.Mode == stallH2:
		return l.stallHTTP2(ctx)
	case l.job.Mode.holds():
		return l.hold(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i := range l.job.Conns {
		clients.Go(func() { l.client(ctx, i) })
	}
	if err := l.awaitAll(ctx); err != nil {
		return outcome{}, err
	}
	if !wait.Sleep(ctx, l.job.Warm) {
		return outcome{}, ctx.Err()
	}
	l.mu.Lock()
	l.latency = histogram{}
	l.mu.Unlock()
	before, begun := l.now(), time.Now()
	cpu, err := cpuTime(l.job.Watch)
	if err != nil {
		return outcome{}, err
	}
	if !wait.Sleep(ctx, l.job.Time) {
		return outcome{}, ctx.Err()
	}
	done := l.now()
	done.Took = time.Since(begun)
	after, err := cpuTime(l.job.Watch)
	if err != nil {
		return outcome{}, err
	}
	done.CPU = after - cpu
	done.Ops -= before.Ops
	done.Bytes -= before.Bytes
	done.Failures -= before.Failures
	l.mu.Lock()
	defer l.mu.Unlock()
	done.First = l.first
	done.P50, done.P99 = l.latency.quantile(0.5), l.latency.quantile(0.99)
	return done, nil
}

// awaitAll waits until all clients that stay are connected: their handshakes are not the cost of a
// request.
func (l *secureLoad) awaitAll(ctx context.Context) error {
	if l.job.Mode != requestsTLS && !l.job.Mode.http2() {
		return nil
	}
	return wait.Until(ctx, 50*time.Millisecond, func() bool {
		return l.standing.Load() >= int64(l.job.Conns) || l.failures.Load() > maxFailures
	})
}

func (l *secureLoad) now() outcome {
	return outcome{Ops: l.ops.Load(), Bytes: l.bytes.Load(), Failures: l.failures.Load()}
}

// client is one client's life.
func (l *secureLoad) client(ctx context.Context, i int) {
	for ctx.Err() == nil && l.failures.Load() <= maxFailures {
		var err error
		switch l.job.Mode {
		case receiveTLS:
			err = l.receive(ctx, i)
		case requestsTLS:
			err = l.stay(ctx, i)
		case requestsH2, receiveH2, sendH2, callsH2:
			err = l.multiplex(ctx, i)
		default:
			err = l.visit(ctx, i)
		}
		if err != nil && ctx.Err() == nil {
			l.fail(err)
		}
	}
}

func (l *secureLoad) fail(err error) {
	l.failures.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.first == "" {
		l.first = err.Error()
	}
}

// visit connects, asks once, and leaves.
func (l *secureLoad) visit(ctx context.Context, i int) error {
	begun := time.Now()
	c, err := l.open(ctx, i)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := l.ask(c); err != nil {
		return err
	}
	l.answered(begun)
	return nil
}

// stay asks over and over on one connection.
func (l *secureLoad) stay(ctx context.Context, i int) error {
	c, err := l.open(ctx, i)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := l.ask(c); err != nil {
		return err
	}
	l.standing.Add(1)
	if err := l.awaitAll(ctx); err != nil {
		return err
	}
	for ctx.Err() == nil {
		begun := time.Now()
		if err := l.ask(c); err != nil {
			return err
		}
		l.answered(begun)
	}
	return nil
}

// answered counts an operation.
func (l *secureLoad) answered(begun time.Time) {
	l.mu.Lock()
	l.latency.add(time.Since(begun))
	l.mu.Unlock()
	l.ops.Add(1)
}

// receive takes all that comes.
func (l *secureLoad) receive(ctx context.Context, i int) error {
	c, err := l.open(ctx, i)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.NetConn().Close() })()
	buffer := make([]byte, bulkBuffer)
	for {
		n, err := c.Read(buffer)
		l.bytes.Add(uint64(n))
		if err != nil {
			return err
		}
	}
}

// hold opens the connections one after the other and asks on each.
func (l *secureLoad) hold(ctx context.Context) (outcome, error) {
	ctx, stop := context.WithTimeout(ctx, l.job.Time)
	defer stop()
	for i := range l.job.Conns {
		c, err := l.open(ctx, i)
		if err != nil {
			return outcome{}, err
		}
		l.mu.Lock()
		l.held = append(l.held, c)
		l.mu.Unlock()
		if l.job.Mode.http2() {
			_, err = l.askHTTP2(c)
		} else if l.job.Mode == stallTLS {
			_, err = c.Read(make([]byte, 1))
		} else if err = l.ask(c); err == nil {
			l.ops.Add(1)
		}
		if err != nil {
			return outcome{}, fmt.Errorf("%d of %d connections: %w", i, l.job.Conns, err)
		}
	}
	return l.now(), nil
}

// open connects as the client of that number, and shakes hands.
func (l *secureLoad) open(ctx context.Context, i int) (*tls.Conn, error) {
	var d net.Dialer
	if l.job.Clients > 0 {
		from := clientAddr(l.job.FirstClient, uint32(i%l.job.Clients))
		d.LocalAddr = &net.TCPAddr{IP: from.AsSlice()}
	}
	bare, err := d.DialContext(ctx, "tcp", l.job.Target.String())
	if err != nil {
		return nil, err
	}
	c := tls.Client(bare, l.config)
	if err := c.HandshakeContext(ctx); err != nil {
		bare.Close()
		return nil, err
	}
	return c, nil
}

// ask does one round trip.
func (l *secureLoad) ask(c *tls.Conn) error {
	if _, err := c.Write(l.request); err != nil {
		return err
	}
	most := messageSize
	if l.job.Mode.http() {
		most = answerMost
	}
	var answer [answerMost]byte
	for got := 0; got < most; {
		n, err := c.Read(answer[got:most])
		if got += n; got >= messageSize && [messageSize]byte(answer[got-messageSize:got]) == l.message {
			return nil
		}
		if err != nil {
			return err
		}
	}
	return errGarbled
}
