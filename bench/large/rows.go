//go:build linux

package main

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// A row is one figure of the table.
type row struct {
	name     string
	decimals int
	loops    int // with which the contenders run; 0: they do not
	measure  func(*contender) (float64, error)
}

func rows() []row {
	return []row{
		{"a one-line `apply`, CPU ms", 0, 2, change},
		{"a scrape, CPU ms", 1, 2, scrapes},
		{"idle with 2 loops, % of a core", 2, 2, idle},
		{"idle with 32 loops, % of a core", 2, 32, idle},
		{"`--check` of 100,000 addresses, peak MiB", 0, 0, checkList},
	}
}

// means measures all contenders at once, so that whatever slows the machine slows them all.
func (r row) means(all []*contender, rounds int) ([]float64, error) {
	for _, c := range all {
		if r.loops > 0 {
			defer c.stop()
			if err := c.start(r.loops); err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
		}
	}
	means := make([]float64, len(all))
	for n := range 1 + rounds {
		var round errgroup.Group
		for i, c := range all {
			round.Go(func() error {
				v, err := r.measure(c)
				if n > 0 { // the first round warms up
					means[i] += v / float64(rounds)
				}
				return err
			})
		}
		if err := round.Wait(); err != nil {
			return nil, err
		}
	}
	return means, nil
}

// aftermath is how long the work that follows a change is counted.
const aftermath = 2 * time.Second

// change gives one server another weight. haproxy needs a new process for a changed file.
func change(c *contender) (float64, error) {
	c.changes++
	if c.isHAProxy() {
		c.stop()
		if err := c.start(2); err != nil {
			return 0, err
		}
		time.Sleep(aftermath)
		return c.cpu()
	}
	var penctl time.Duration
	ms, err := c.cpuDuring(func() (err error) {
		penctl, err = c.apply()
		time.Sleep(aftermath)
		return err
	})
	return ms + 1000*penctl.Seconds(), err
}

// scrapes makes enough of them to include their garbage collection.
func scrapes(c *contender) (float64, error) {
	const n = 10
	ms, err := c.cpuDuring(func() (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = c.scrape()
		}
		return err
	})
	return ms / n, err
}

func idle(c *contender) (float64, error) {
	const span = 10 * time.Second // two samples of pen's history
	ms, err := c.cpuDuring(func() error { time.Sleep(span); return nil })
	return 100 * ms / float64(span.Milliseconds()), err
}

// checkList measures the check of a list of addresses.
func checkList(c *contender) (float64, error) {
	argv, err := c.writeList(100_000)
	if err != nil {
		return 0, err
	}
	ended, err := execute(argv...)
	if err != nil {
		return 0, err
	}
	return float64(ended.SysUsage().(*syscall.Rusage).Maxrss) / 1024, nil
}
