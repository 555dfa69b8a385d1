//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"pen/internal/base/wait"
)

const (
	clientEvery = 5 * time.Millisecond
	patience    = time.Second // a client that waits longer for its answer suffers
	hangsFor    = 7 * time.Second
	backFor     = 4 * time.Second
	fleet       = 1000 // servers that are checked when CPU time is counted
	visitors    = 2000 // clients of each turn beside the checks
)

// get asks for a page and returns it.
func get(at string, patience time.Duration) (string, error) {
	c, err := net.DialTimeout("tcp", at, patience)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	if _, err := io.WriteString(c, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return "", err
	}
	text, err := io.ReadAll(c)
	_, page, ok := strings.Cut(string(text), "\r\n\r\n")
	if err == nil && !ok {
		err = io.ErrUnexpectedEOF
	}
	return page, err
}

// visit is one client.
type visit struct {
	began  time.Time
	server string // that has answered; empty: none
}

// visits has a client come every few milliseconds until ctx ends, and returns all of them.
func visits(ctx context.Context, at string) []visit {
	var mu sync.Mutex
	var all []visit
	var clients sync.WaitGroup
	defer clients.Wait()
	tick := time.NewTicker(clientEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			clients.Wait()
			return all
		case <-tick.C:
		}
		clients.Go(func() {
			v := visit{began: time.Now()}
			v.server, _ = get(at, patience)
			mu.Lock()
			all = append(all, v)
			mu.Unlock()
		})
	}
}

// hang has one of three servers hang and come back, again and again. All proxies see that at the
// same time.
func (r *results) hang(ctx context.Context, log io.Writer) error {
	if r.rounds == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "pen-bench-checks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var sites []*website
	var at []string
	for i := range 3 {
		w, err := newWebsite(fmt.Sprintf("127.0.0.1:%d", 18081+i))
		if err != nil {
			return err
		}
		defer w.Close()
		sites, at = append(sites, w), append(at, w.Addr().String())
	}
	proxies := make([]*running, len(r.contenders))
	for i, c := range r.contenders {
		if proxies[i], err = c.start(dir, at, true); err != nil {
			return err
		}
		defer proxies[i].stop()
	}
	for round := range r.rounds {
		w := sites[round%len(sites)]
		time.Sleep(rand.N(interval)) // at any moment between two checks
		seen := make([][]visit, len(proxies))
		coming, end := context.WithCancel(ctx)
		var looking sync.WaitGroup
		for i, p := range proxies {
			looking.Go(func() { seen[i] = visits(coming, p.at) })
		}
		time.Sleep(100 * time.Millisecond)
		hung := time.Now()
		w.hang(true)
		time.Sleep(hangsFor)
		back := time.Now()
		w.hang(false)
		time.Sleep(backFor)
		end()
		looking.Wait()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for i, c := range r.contenders {
			c.note(seen[i], w.Addr().String(), hung, back)
			fmt.Fprintf(log, "round %d: %s: last client that suffers %v, first client again %v\n", round+1, c.name, c.suffered[round], c.returned[round])
		}
	}
	return nil
}

// note takes the times of one round.
func (c *contender) note(all []visit, server string, hung, back time.Time) {
	last, first := time.Duration(0), backFor
	for _, v := range all {
		switch {
		case v.server == "" && v.began.Before(back):
			last = max(last, v.began.Sub(hung))
		case v.server == server && v.began.After(back):
			first = min(first, v.began.Sub(back))
		}
	}
	c.suffered, c.returned = append(c.suffered, last), append(c.returned, first)
}

// spend counts the CPU time of a thousand checks a second, of each proxy alone.
func (r *results) spend(ctx context.Context, log io.Writer) error {
	if r.busy == 0 {
		return nil
	}
	dir, err := os.MkdirTemp("", "pen-bench-checks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	w, err := newWebsite("0.0.0.0:18080") // no port that the system gives out: servers have none either
	if err != nil {
		return err
	}
	defer w.Close()
	var at []string
	for i := range fleet {
		at = append(at, fmt.Sprintf("127.0.%d.%d:%s", 1+i/250, 1+i%250, w.port()))
	}
	if err := r.delay(dir, at, log); err != nil {
		return err
	}
	for range 3 {
		for _, c := range r.contenders {
			p, err := c.start(dir, at, true)
			if err != nil {
				return err
			}
			took, err := p.spends(ctx, r.busy)
			p.stop()
			if err != nil {
				return err
			}
			each := time.Duration(float64(took) * interval.Seconds() / r.busy.Seconds())
			c.cpu = append(c.cpu, each)
			fmt.Fprintf(log, "%s: %v of CPU time for a thousand checks\n", c.name, each)
		}
	}
	return nil
}

// delay measures how long a client waits for its page, with checks and without, of each proxy
// alone. They take turns, so that both meet the same moments of the machine.
func (r *results) delay(dir string, at []string, log io.Writer) error {
	for range 3 {
		for _, c := range r.contenders {
			for i, checked := range []bool{false, true} {
				p, err := c.start(dir, at, checked)
				if err != nil {
					return err
				}
				time.Sleep(2 * interval)
				for range visitors {
					began := time.Now()
					if _, err := get(p.at, patience); err != nil {
						p.stop()
						return err
					}
					c.waits[i] = append(c.waits[i], time.Since(began))
					time.Sleep(time.Millisecond)
				}
				p.stop()
			}
			fmt.Fprintf(log, "%s: a client waits %s us without checks, %s with them (median, 99 %%)\n", c.name, most(c.waits[0]), most(c.waits[1]))
		}
	}
	return nil
}

// spends is the CPU time that a process uses in some time, after it has found its pace.
func (r *running) spends(ctx context.Context, d time.Duration) (time.Duration, error) {
	time.Sleep(3 * interval)
	before, err := r.cpuTime()
	if err != nil {
		return 0, err
	}
	if !wait.Sleep(ctx, d) {
		return 0, ctx.Err()
	}
	after, err := r.cpuTime()
	return after - before, err
}
