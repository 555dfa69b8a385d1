package health

import (
	"context"
	"errors"
	"net"
	"time"
)

// Bounds of the tries that go on after their caller has left.
const (
	tryTime  = 3 * time.Second
	maxTries = 512
)

// Try checks a server once, outside its schedule and without effect on its status. It returns when
// ctx ends, like Check.Run, but a conversation that has begun goes on for a few seconds: servers log
// and count a client that leaves in the middle of a login.
func (m *Monitor[K]) Try(ctx context.Context, key K, check *Check, s *Server) error {
	m.mu.Lock()
	w := m.all[key]
	m.mu.Unlock()
	if w != nil {
		if p := w.pause.Load(); p != nil {
			return p.why
		}
	}
	if m.tries.Add(1) > maxTries {
		m.tries.Add(-1)
		return check.Run(ctx, s)
	}
	began, own, result := time.Now(), *s, make(chan error, 1)
	own.Dial = func(_ context.Context, network string) (net.Conn, error) { return s.Dial(ctx, network) }
	go func() {
		defer m.tries.Add(-1)
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), tryTime)
		defer cancel()
		result <- check.Run(limited, &own)
	}()
	var err error
	select {
	case err = <-result:
	case <-ctx.Done():
		err = explain(ctx.Err(), nil, timeSpent(ctx, began))
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return ErrUnable
	}
	return err
}

// Once runs the check of a plan once, outside any schedule, with the plan's timeout and within the limit on
// programs.
func (p *Plan) Once(ctx context.Context) error {
	done, err := p.Check.acquireProgramSlot(ctx, p.Timeout)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	return p.Check.Run(ctx, p.Server)
}
