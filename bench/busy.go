//go:build linux

package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// busyProxies are those that take part with -busy.
var busyProxies = []string{ours, baseline, haproxy}

// busyTasks are the questions of -busy. The baseline is asked only those that take little time.
func (s *setup) busyTasks() (tasks []task) {
	add := func(name string, proxies []string, measure func(context.Context, *contestant) (sample, error)) {
		tasks = append(tasks, task{
			Name: name, Proxies: proxies,
			Measure: func(ctx context.Context, p contestant) (sample, error) { return measure(ctx, &p) },
		})
	}
	two := []string{ours, haproxy}
	for _, c := range bothCases {
		add(c.Name, busyProxies, func(ctx context.Context, p *contestant) (sample, error) {
			r, job := c.request(p), c.job(s)
			r.both = true
			job.Warm += 500 * time.Millisecond // for the handshakes with the servers
			return s.measureOn(ctx, r, job)
		})
	}
	add(crowdCase, two, func(ctx context.Context, p *contestant) (sample, error) { return s.crowd(ctx, crowdSize, p) })
	add(idleTLSCase, busyProxies, func(ctx context.Context, p *contestant) (sample, error) { return s.idle(ctx, idleTLS, p, holdTLS) })
	add(slowCase, busyProxies, func(ctx context.Context, p *contestant) (sample, error) { return s.idle(ctx, idleTLS, p, stallTLS) })
	for _, c := range tenfoldCases {
		add(c.Name, two, func(ctx context.Context, p *contestant) (sample, error) { return s.tenfold(ctx, c, peakClients, p) })
	}
	add(spreadCase, two, func(ctx context.Context, p *contestant) (sample, error) { return s.spreading(ctx, spreadSize, p) })
	add(stallCase, two, func(ctx context.Context, p *contestant) (sample, error) {
		return s.stall(ctx, stallSize, stallLimit, p)
	})
	return tasks
}

// crowdTime is how long a crowd tries.
const crowdTime = 20 * time.Second

// crowd compares the CPU time for a client of a crowd with that for one of 64 clients.
func (s *setup) crowd(ctx context.Context, size int, p *contestant) (sample, error) {
	st, err := s.set(ctx, request{proxy: p, mode: pages, secure: true, rsa: true, conns: mostConns})
	if err != nil {
		return nil, err
	}
	defer st.strike()
	job := loadCase{Load: visitsTLS, Conns: ordinaryClients}.job(s)
	job.Time *= 3 // 64 handshakes end together, which a short time would round badly
	usual, err := st.measure(job)
	if err != nil {
		return nil, err
	}
	time.Sleep(restTime) // for the handshakes of those that have left
	job.Mode, job.Conns, job.Time = crowdTLS, size, crowdTime
	done, err := st.run(job)
	if err != nil {
		return nil, err
	}
	return sample{
		served: float64(done.Ops), took: done.Took.Seconds(),
		retained: float64(done.Ops) * usual[cpuEach] / float64(done.CPU.Microseconds()),
	}, nil
}

// tenfold finds the number of clients that gives the highest rate, and tries ten times as many.
// The peak's rate is measured anew, before and after the overload: the highest of several noisy
// samples is too high, and a shared machine changes its speed.
func (s *setup) tenfold(ctx context.Context, c loadCase, clients []int, p *contestant) (sample, error) {
	ratesOf := func(clients ...int) (rates []float64, err error) {
		for _, c.Conns = range clients {
			job := c.job(s)
			if c.Conns > slices.Max(peakClients) {
				job.Warm += time.Second // a SYN that found the backlog full is repeated then
			}
			got, err := s.measureOn(ctx, c.request(p), job)
			if err != nil {
				return nil, fmt.Errorf("%d clients: %w", c.Conns, err)
			}
			rates = append(rates, got[rate])
		}
		return rates, nil
	}
	rates, err := ratesOf(clients...)
	if err != nil {
		return nil, err
	}
	best := clients[slices.Index(rates, slices.Max(rates))]
	if rates, err = ratesOf(best, 10*best, best); err != nil {
		return nil, err
	}
	peak := (rates[0] + rates[2]) / 2
	return sample{rate: peak, atPeak: float64(best), retained: rates[1] / peak}, nil
}

// stall has readers of HTTP/2 stop in a proxy with a limit on its memory, and then sends other
// clients. A proxy that is killed, or serves nobody, gives a sample like any other.
func (s *setup) stall(ctx context.Context, readers, limit int, p *contestant) (sample, error) {
	group, err := newMemoryGroup(limit)
	if err != nil {
		return nil, err
	}
	defer group.remove()
	st, err := s.set(ctx, request{proxy: p, mode: files, secure: true, http2: true, narrow: true, group: group, conns: 2 * readers})
	if err != nil {
		return nil, err
	}
	defer st.strike()
	got := sample{alive: 0, rate: 0}
	stopping := loadJob{Mode: stallH2, Conns: readers, FirstClient: firstClient, Clients: ordinaryClients, Time: 30 * time.Second}
	err = st.begin(stopping, func(h *helper) error {
		if _, err := h.outcome(); err != nil {
			return err
		}
		time.Sleep(fillTime)
		var others outcome
		err := st.generate(loadCase{Load: receiveH2, Conns: 8, Streams: 1}.job(s), func(h *helper) (err error) {
			others, err = h.outcome()
			return err
		})
		if st.proxy.ended() {
			return nil
		}
		if err == nil {
			got[rate] = float64(others.Ops) / others.Took.Seconds()
		}
		held, err := usageOf(st.pids())
		got[alive], got[heldRSS] = 1, float64(held.RSS)/1024
		return err
	})
	return got, err
}
