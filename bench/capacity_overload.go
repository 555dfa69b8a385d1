//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// overloadRound offers each proxy twice as many new TLS clients as the pen under test can serve.
func (j job) overloadRound(proxies []limited) (r report.Round, err error) {
	most, err := j.mostHandshakes(proxies[0])
	if err != nil {
		return r, err
	}
	return capacityRound(len(proxies), func(i int) (report.Turn, error) { return j.overloadTurn(proxies[i], 2*most) })
}

// mostHandshakes returns how many new clients a second p can serve with its share. It takes the best of
// several turns, since a cold or disturbed one understates that.
func (j job) mostHandshakes(p limited) (most float64, err error) {
	const turns = 3
	for range turns {
		t, err := j.h2loadTurn(p)
		if err != nil {
			return 0, err
		}
		if t.Failed > 0 || t.Answered == 0 {
			return 0, fmt.Errorf("measure the capacity for handshakes: %s %s", p.ID, t.Flaw())
		}
		most = max(most, t.Rate()*t.Share)
	}
	return most, nil
}

func (j job) overloadTurn(p limited, offered float64) (t report.Turn, err error) {
	clients, err := load.NewOverload(j.Case.Shape, localClients, p.Listen)
	if err != nil {
		return t, err
	}
	if err := p.quota.limit(j.Case.Share); err != nil {
		return t, err
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { clients.Run(ctx, offered) })

	time.Sleep(j.Case.WarmUp)
	before := clients.Tally()
	began, beginErr := j.read(p)
	time.Sleep(j.Case.Time)
	t, endErr := j.turnSince(began, p)
	t.Answered = clients.Tally().Served - before.Served

	stop()
	liftErr := p.quota.limit(100)
	running.Wait()
	t.Offered = offered
	t.Failed = clients.Tally().Failed
	t.Wait = clients.SlowWait(before).Seconds()
	return t, errors.Join(beginErr, endErr, liftErr)
}
