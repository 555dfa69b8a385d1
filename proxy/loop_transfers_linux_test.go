package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"pen/state"
)

// checkQueued fails the test if a connection is queued, but would not get its turn.
func (s *testProxy) checkQueued() {
	if err := errors.Join(callLoops(s.engine, (*loop).checkQueued)...); err != nil {
		s.t.Error(err)
	}
}

func (l *loop) checkQueued() (err error) {
	isReady := map[connRef]bool{}
	for _, ref := range l.ready {
		isReady[ref] = true
	}
	l.conns.all(func(c *conn) {
		switch {
		case !c.queued:
		case !isReady[connRef{c.index, c.half[clientSide].gen}]:
			err = fmt.Errorf("connection %d, in phase %d, is queued but not in loop.ready", c.index, c.phase)
		case !slices.Contains([]phase{phaseOpen, phaseClosing, phaseLastAnswer, phaseAuth}, c.phase):
			err = fmt.Errorf("connection %d is queued in phase %d, which cannot be relayed", c.index, c.phase)
		case l.waitTimeout() != 0:
			err = fmt.Errorf("connection %d is queued, but its loop would wait for %v", c.index, l.waitTimeout())
		}
	})
	return err
}

// Each kind of transfer ends beside others that never do.
func TestNoTransferStarves(t *testing.T) {
	const size = 2 << 20
	type work struct {
		isHTTP2            bool
		conns, streams     int
		uploads, downloads int64 // bytes of each request
	}
	for name, beside := range map[string]work{
		"downloads":             {conns: 6, streams: 1, downloads: endlessSize},
		"uploads":               {conns: 6, streams: 1, uploads: endlessSize},
		"HTTP2 downloads":       {isHTTP2: true, conns: 3, streams: 3, downloads: endlessSize},
		"HTTP2 uploads":         {isHTTP2: true, conns: 3, streams: 1, uploads: endlessSize},
		"a crowd":               {conns: 100, streams: 1, downloads: 100},
		"a crowd of HTTP2 ones": {isHTTP2: true, conns: 4, streams: 30, downloads: 100},
	} {
		t.Run(name, func(t *testing.T) {
			var others sync.WaitGroup
			t.Cleanup(others.Wait) // after their connections are closed
			s := newSafeWeb(t, sizedPages(t)...)
			var conns []*http.ClientConn
			for range beside.conns {
				conns = append(conns, s.newClientConn(beside.isHTTP2))
			}
			own := []*http.ClientConn{s.newClientConn(false), s.newClientConn(true)}
			if beside.isHTTP2 && beside.uploads == 0 {
				own = append(own, conns[0])
			}
			for _, c := range slices.Repeat(conns, beside.streams) {
				others.Go(func() {
					for transfer(c, beside.uploads, beside.downloads) == nil {
					}
				})
			}
			s.checkQueuedDuring(func() {
				for i, c := range own {
					if err := transfer(c, size, size); err != nil {
						t.Errorf("transfer %d: %v", i, err)
					}
				}
			})
			for _, c := range conns {
				c.Close()
			}
		})
	}
}

// The seed draws the clients, the sizes, and which clients leave in the middle of a transfer.
func TestEveryQueuedConnectionGetsItsTurn(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newSafeWeb(t, sizedPages(t)...)
			s.apply(state.SetLevel{Level: state.NewestLevel})
			s.set(state.OptHTTPReuse, state.Bool(seed%2 == 0))
			var conns []*http.ClientConn
			for i := range 8 {
				conns = append(conns, s.newClientConn(i%2 == 0))
			}
			s.checkQueuedDuring(func() {
				var clients sync.WaitGroup
				for i, c := range conns {
					clients.Go(func() { playTransfers(t, c, rand.New(rand.NewPCG(seed, uint64(i)))) })
				}
				clients.Wait()
			})
			s.holds("", 0)
		})
	}
}

// playTransfers makes transfers whose sizes are near those of a buffer and of a budget. Then it closes c,
// now and then during a transfer.
func playTransfers(t *testing.T, c *http.ClientConn, r *rand.Rand) {
	defer c.Close()
	size := func() int64 { return max(0, r.Int64N(6)*bufferSize+r.Int64N(400)-300) }
	for range 10 {
		up, down := size(), size()
		if err := transfer(c, up, down); err != nil {
			t.Errorf("%d bytes up and %d down: %v", up, down, err)
			return
		}
	}
	if r.IntN(2) == 0 {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprint("https://localhost/", endlessSize), nil)
		if response, err := c.RoundTrip(request); err == nil {
			io.CopyN(io.Discard, response.Body, 4*size())
			response.Body.Close()
		}
	}
}

// checkQueuedDuring runs work, and meanwhile calls checkQueued in every turn.
func (s *testProxy) checkQueuedDuring(work func()) {
	var isDone atomic.Bool
	var step func(*loop)
	step = func(l *loop) {
		if err := l.checkQueued(); err != nil {
			s.t.Error(err)
		} else if !isDone.Load() {
			l.post(step)
		}
	}
	s.engine.onAllLoops(step)
	defer isDone.Store(true)
	work()
}

// sizedPages answers /N with N bytes, once it has read the whole request.
func sizedPages(t *testing.T) []string {
	block := make([]byte, 256<<10)
	return webServer(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		size, _ := strconv.Atoi(r.URL.Path[1:])
		w.Header().Set("Content-Length", strconv.Itoa(size))
		for ; size > 0; size -= len(block) {
			if _, err := w.Write(block[:min(size, len(block))]); err != nil {
				return
			}
		}
	})
}

// zeros is an endless body.
type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// endlessSize is the size of a transfer that outlasts its test.
const endlessSize = 1 << 40

// newClientConn connects with HTTP/1.1 or HTTP/2.
func (s *safe) newClientConn(isHTTP2 bool) *http.ClientConn {
	if isHTTP2 {
		return s.browser().ClientConn
	}
	transport := &http.Transport{TLSClientConfig: s.client(), Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(true)
	c, err := transport.NewClientConn(s.t.Context(), "https", s.Address(""))
	must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// transfer sends up bytes to sizedPages, and receives down bytes.
func transfer(c *http.ClientConn, up, down int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), hangs)
	defer cancel()
	url := fmt.Sprint("https://localhost/", down)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, io.LimitReader(zeros{}, up))
	if err != nil {
		return err
	}
	request.ContentLength = up
	response, err := c.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	got, err := io.Copy(io.Discard, response.Body)
	if err == nil && got != down {
		return fmt.Errorf("got %d bytes, want %d", got, down)
	}
	return err
}

// eachConn calls do for every connection, in its loop.
func (s *testProxy) eachConn(do func(*loop, *conn)) {
	s.engine.onAllLoops(func(l *loop) {
		l.conns.all(func(c *conn) { do(l, c) })
	})
}
