//go:build linux

package main

import (
	"context"
	"time"
)

// restTime is how long memory is given to come to rest before it is measured.
const restTime = 300 * time.Millisecond

// fillTime is how long a proxy is given to fill its buffers for readers that have stopped.
const fillTime = time.Second

// idle measures what a proxy takes for connections that do nothing. What it
// takes once and for all, with the first few connections, is not counted: a
// short load runs before.
func (s *setup) idle(ctx context.Context, conns int, p *contestant, held loadMode) (sample, error) {
	// Some slots more than connections: the warm-up's last may still be closing.
	r := request{proxy: p, mode: echo, secure: held.secure(), conns: conns + 100}
	if held.http2() {
		r.mode, r.http2, r.conns = documents, true, roomFactor*conns
	}
	rest := restTime
	if held == stallTLS {
		r.mode, r.narrow, rest = source, true, fillTime
	}
	st, err := s.set(ctx, r)
	if err != nil {
		return nil, err
	}
	defer st.strike()
	clients := loadJob{FirstClient: firstClient, Clients: ordinaryClients, Time: 200 * time.Millisecond}
	warm := clients
	warm.Mode, warm.Conns = connects, atOnce
	switch held {
	case holdTLS:
		warm.Mode = connectsTLS
	case stallTLS:
		warm.Mode, warm.Conns = receiveTLS, 8
	case holdH2:
		warm.Mode, warm.Streams = requestsH2, 1
	}
	if _, err := st.run(warm); err != nil {
		return nil, err
	}
	time.Sleep(restTime)
	before, err := usageOf(st.pids())
	if err != nil {
		return nil, err
	}
	clients.Mode, clients.Conns, clients.Time = held, conns, 30*time.Second
	var after usage
	err = st.begin(clients, func(h *helper) error {
		if _, err := h.outcome(); err != nil {
			return err
		}
		time.Sleep(rest)
		after, err = usageOf(st.pids())
		return err
	})
	if err != nil {
		return nil, err
	}
	return sample{
		startRSS: float64(before.RSS) / 1024,
		eachRSS:  float64(after.RSS-before.RSS) / float64(conns),
		eachFile: float64(after.Files-before.Files) / float64(conns),
	}, nil
}

// start measures how long a proxy takes from its start to its first answer.
func (s *setup) start(ctx context.Context, p *contestant) (sample, error) {
	st, err := s.set(ctx, request{proxy: p, mode: echo, conns: defaultConns})
	if err != nil {
		return nil, err
	}
	defer st.strike()
	return sample{first: float64(st.First.Microseconds()) / 1e3}, nil
}
