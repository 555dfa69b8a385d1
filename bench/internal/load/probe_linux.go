package load

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// A Probe measures the latency of one proxy with requests of HTTP/1.1.
type Probe struct {
	// Retry repeats a request whose kept connection the proxy has closed, as browsers do.
	Retry bool

	*target
	clients []*client
}

// NewProbe opens a connection for each of the shape's workers.
func NewProbe(s Shape, network netip.Addr, proxy netip.AddrPort) (*Probe, error) {
	p := &Probe{target: &target{Shape: s, addr: proxy, network: network}}
	for range s.Workers {
		c := newClient(p.target)
		if err := p.repeat(c.operate, 1); err != nil {
			return nil, err
		}
		p.clients = append(p.clients, c)
	}
	return p, nil
}

// Run makes the requests that the shape's rate gives for d, each at a random moment of its period.
// It returns how long after that moment each was answered. So a stall counts for every request that
// it delays, also for those that find no free connection.
func (p *Probe) Run(d time.Duration) ([]time.Duration, error) {
	period, began := time.Second/time.Duration(p.Rate), time.Now()
	due := make([]time.Time, max(1, d/period))
	for i := range due {
		due[i] = began.Add(time.Duration(i)*period + rand.N(period))
	}
	took, next := make([]time.Duration, len(due)), make(chan int, len(due))
	var all errgroup.Group
	for _, c := range p.clients {
		all.Go(func() error {
			for i := range next {
				if err := p.request(c); err != nil {
					return fmt.Errorf("probe of %s: %w", p.addr, err)
				}
				took[i] = time.Since(due[i])
			}
			return nil
		})
	}
	all.Go(func() error { return announce(due, next) })
	return took, all.Wait()
}

func (p *Probe) request(c *client) error {
	err := c.operate()
	if p.Retry && (errors.Is(err, io.EOF) || errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)) {
		c.close()
		return c.operate()
	}
	return err
}

// announce sends the index of each time when it has come, and then closes next. It waits on a timerfd,
// because Go's timers are up to a millisecond late.
func announce(times []time.Time, next chan<- int) error {
	defer close(next)
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create a timer: %w", err)
	}
	timer := os.NewFile(uintptr(fd), "timer")
	defer timer.Close()
	var expirations [8]byte
	for i, at := range times {
		if left := time.Until(at); left > 0 {
			if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}, nil); err != nil {
				return fmt.Errorf("set a timer: %w", err)
			}
			if _, err := timer.Read(expirations[:]); err != nil {
				return err
			}
		}
		next <- i
	}
	return nil
}
