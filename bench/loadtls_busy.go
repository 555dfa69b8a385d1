//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"sync"
	"time"

	"pen/internal/base/wait"
)

// crowd has all clients come at once. Each tries until it has one response, with pauses of up to a
// second, and then stays. It ends when all are served, or after the job's time.
func (l *secureLoad) crowd(ctx context.Context) (outcome, error) {
	before, err := cpuTime(l.job.Watch)
	if err != nil {
		return outcome{}, err
	}
	begun := time.Now()
	ctx, stop := context.WithTimeout(ctx, l.job.Time)
	defer stop()
	var clients sync.WaitGroup
	for i := range l.job.Conns {
		clients.Go(func() {
			for l.join(ctx, i, l.ask) != nil && wait.Sleep(ctx, rand.N(time.Second)) {
				l.failures.Add(1)
			}
		})
	}
	clients.Wait()
	done := l.now()
	after, err := cpuTime(l.job.Watch)
	done.Took, done.CPU = time.Since(begun), after-before
	return done, err
}

// stallHTTP2 has one client after the other ask for a file, and read none of it. A proxy that is
// short of memory may refuse them, or be killed: those failures are only counted.
func (l *secureLoad) stallHTTP2(ctx context.Context) (outcome, error) {
	ctx, stop := context.WithTimeout(ctx, l.job.Time)
	defer stop()
	ask := func(conn *tls.Conn) error {
		c, err := newStreamClient(l, conn)
		if err != nil {
			return err
		}
		c.begin()
		if _, err := c.next(); err != nil { // the proxy's SETTINGS, which must be acknowledged
			return err
		}
		return c.out.Flush()
	}
	for i := range l.job.Conns {
		if err := l.join(ctx, i, ask); err != nil && ctx.Err() != nil {
			return outcome{}, ctx.Err()
		} else if err != nil {
			l.fail(err)
		}
	}
	return l.now(), nil
}

// join connects, calls ask, and holds the connection until close. It gives up at ctx's deadline.
func (l *secureLoad) join(ctx context.Context, i int, ask func(*tls.Conn) error) error {
	c, err := l.open(ctx, i)
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	c.SetDeadline(deadline)
	if err := ask(c); err != nil {
		c.NetConn().Close()
		return err
	}
	l.ops.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = append(l.held, c)
	return nil
}
