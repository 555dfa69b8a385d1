package load

import (
	"context"
	"crypto/tls"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// newcomerPatience is how long a new client waits for its answer before it gives up.
	newcomerPatience = 2 * time.Second
	// regularPause is the time between the requests of a connected client.
	regularPause = 500 * time.Millisecond
)

// A Tally is what the clients of an overload have seen so far.
type Tally struct {
	Served           int // new clients
	Answered, Failed int // requests of connected clients
}

// An Overload is a stream of new TLS clients, beside some that were connected before.
type Overload struct {
	target   *target
	regulars []*client

	mu    sync.Mutex // guards the rest
	tally Tally
	waits []time.Duration // of the answered requests of connected clients, in the order of the answers
}

// NewOverload connects the shape's Workers as regular clients. Source addresses are from the /16 at
// network.
func NewOverload(s Shape, network netip.Addr, proxy netip.AddrPort) (*Overload, error) {
	o := &Overload{target: &target{Shape: s, addr: proxy, network: network}}
	for range s.Workers {
		c := newClient(o.target)
		if err := c.operate(); err != nil {
			return nil, err
		}
		o.regulars = append(o.regulars, c)
	}
	return o, nil
}

// Tally may be called during Run.
func (o *Overload) Tally() Tally {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.tally
}

// SlowWait returns the 90th percentile of the connected clients' waits for the answers after the tally
// since; 0 if there were none.
func (o *Overload) SlowWait(since Tally) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	waits := slices.Sorted(slices.Values(o.waits[since.Answered:]))
	if len(waits) == 0 {
		return 0
	}
	return waits[len(waits)*9/10]
}

// Run lets so many new clients a second arrive until ctx ends, whether they are served or not. Each
// makes one request. All connections are closed when it returns.
func (o *Overload) Run(ctx context.Context, rate float64) {
	var all sync.WaitGroup
	for i, c := range o.regulars {
		delay := regularPause * time.Duration(i) / time.Duration(len(o.regulars))
		all.Go(func() { o.stay(ctx, c, delay) })
	}
	interval := time.Duration(float64(time.Second) / rate)
	for due := time.Now(); sleep(ctx, time.Until(due)); due = due.Add(interval) {
		all.Go(func() { o.visit(ctx) })
	}
	all.Wait()
}

// stay is a connected client. Its last request is completed after ctx has ended, so that a proxy
// which starves it does not get away without a wait.
func (o *Overload) stay(ctx context.Context, c *client, delay time.Duration) {
	defer c.close()
	for ; sleep(ctx, delay); delay = regularPause {
		began := time.Now()
		err := c.operate()
		o.noteRequest(time.Since(began), err)
		if err != nil {
			return
		}
	}
}

func (o *Overload) noteRequest(took time.Duration, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.tally.Failed++
		return
	}
	o.tally.Answered++
	o.waits = append(o.waits, took)
}

// visit is a new client. That it is not served is no error in an overload.
func (o *Overload) visit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, newcomerPatience)
	defer cancel()
	dialer := tls.Dialer{Config: tlsConfig()}
	conn, err := dialer.DialContext(ctx, "tcp", o.target.addr.String())
	if err != nil {
		return
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })
	defer stop()
	c := newClient(o.target)
	c.conn = conn
	c.reader.Reset(conn)
	if c.request() != nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tally.Served++
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
