//go:build linux

package main

import (
	"context"
	"fmt"
)

// task is one question, put to several proxies in each round.
type task struct {
	Name    string
	Proxies []string
	Measure func(ctx context.Context, c contestant) (sample, error)
	Direct  func(ctx context.Context) (sample, error) // without a proxy; nil: not asked
}

// defaultConns is the size of a proxy's table of connections where the case
// does not ask for more.
const defaultConns = 500

// roomFactor is how many times the connections of a case a table has room for. With less than
// four times as much haproxy keeps no idle connection to a server, and makes one for each request.
const roomFactor = 6

// mostConns is the largest table that twenty thousand files, a common limit, allow.
const mostConns = 9000

// measure sets a stage for the case and loads it once. Without a proxy the
// clients talk to the backend.
func (s *setup) measure(ctx context.Context, c loadCase, p *contestant) (sample, error) {
	return s.measureOn(ctx, c.request(p), c.job(s))
}

// measureOn sets a stage and loads it once.
func (s *setup) measureOn(ctx context.Context, r request, job loadJob) (sample, error) {
	st, err := s.set(ctx, r)
	if err != nil {
		return nil, err
	}
	defer st.strike()
	return st.measure(job)
}

func (c loadCase) request(p *contestant) request {
	return request{
		proxy: p, mode: c.Backend, secure: c.Load.secure(), http2: c.Load.http2(), site: c.Load == sessions,
		conns: min(max(defaultConns, roomFactor*c.Conns*c.Streams), mostConns),
	}
}

func (c loadCase) job(s *setup) loadJob {
	return loadJob{
		Mode: c.Load, Conns: c.Conns, Streams: c.Streams, FirstClient: firstClient, Clients: ordinaryClients,
		Warm: s.warm(), Time: s.time,
	}
}

// measure loads the stage once and works out the figures.
func (st *stage) measure(job loadJob) (sample, error) {
	watch := newForeignWatch(st)
	done, err := st.run(job)
	if err != nil && st.proxy != nil {
		err = fmt.Errorf("%w; the proxy's last words: %s", err, st.proxy.last())
	}
	if err != nil {
		return nil, err
	}
	s, err := figures(done, job.Mode.bulk())
	if err != nil {
		return nil, err
	}
	if st.proxy == nil {
		delete(s, cpuEach)
		delete(s, busy)
	}
	if part, ok := watch.part(st.spent); ok {
		s[foreign] = part
	}
	return s, nil
}
