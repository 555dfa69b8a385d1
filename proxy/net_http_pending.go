package proxy

import (
	"slices"
	"sync"
	"sync/atomic"

	"pen/proxy/internal/http1"
)

// pendingResponses tracks the requests of a connection that have no response yet. Responses pass
// unchanged, but their boundaries must be tracked: the response to an Upgrade or CONNECT request
// decides which protocol follows.
type pendingResponses struct {
	mu       sync.Mutex // guards the rest
	changed  sync.Cond
	queue    []http1.Request // oldest first
	unsure   bool            // track of the response boundaries is lost
	ended    bool            // no more responses will come
	reset    bool            // pen closed the server side, for a reroute or an invalid request
	switched bool            // the connection has switched protocols
}

// maxPipelined is how many requests may be unanswered before the client's next one must wait.
const maxPipelined = 64

func newPendingResponses() *pendingResponses {
	p := &pendingResponses{}
	p.changed.L = &p.mu
	return p
}

// add queues a request that awaits a response. If the queue is full, it sends the earlier requests
// with flush and waits for room.
func (p *pendingResponses) add(r http1.Request, flush func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) >= maxPipelined {
		p.mu.Unlock()
		err := flush()
		p.mu.Lock()
		if err != nil {
			return err
		}
	}
	for len(p.queue) >= maxPipelined && !p.ended {
		p.changed.Wait()
	}
	if !p.unsure {
		p.queue = append(p.queue, r)
	}
	return nil
}

// waitAll waits until all requests are answered, or responses can no longer be tracked. It reports
// whether the last response switched protocols.
func (p *pendingResponses) waitAll() bool {
	p.wait(0)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.switched
}

// wait returns when at most n responses are pending, or no more will come.
func (p *pendingResponses) wait(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queue) > n && !p.ended {
		p.changed.Wait()
	}
}

// pendingExactly reports whether exactly n responses are pending and the response boundaries are
// still known, so that no partial response is on its way to the client.
func (p *pendingResponses) pendingExactly(n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == n && !p.unsure
}

// markReset records that pen itself is ending the response stream.
func (p *pendingResponses) markReset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reset = true
}

// resetIfIdle is markReset if no response is pending and idle is set, and reports whether it was.
// Whoever clears idle and then calls wasReset therefore knows whether it may still use the server.
func (p *pendingResponses) resetIfIdle(idle *atomic.Bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !idle.Load() || len(p.queue) > 0 || p.unsure || p.ended || p.reset || p.switched {
		return false
	}
	p.reset = true
	return true
}

// isTracked reports whether the response boundaries are still known.
func (p *pendingResponses) isTracked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.unsure
}

// wasReset reports whether pen has closed the server side.
func (p *pendingResponses) wasReset() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reset
}

// Oldest returns the request whose answer comes next.
func (p *pendingResponses) Oldest() (http1.Request, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 {
		return http1.Request{}, false
	}
	return p.queue[0], true
}

// Pop takes out the oldest request.
func (p *pendingResponses) Pop(switched bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = slices.Delete(p.queue, 0, min(1, len(p.queue))) // a timer may have given up since Oldest
	p.switched = switched
	p.changed.Broadcast()
}

// GiveUp stops tracking: the rest of the server's stream cannot be split into responses.
func (p *pendingResponses) GiveUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsure, p.queue = true, nil
	p.changed.Broadcast()
}

// end records that no more responses will come. Unless the stream ended between two responses, pen
// cannot send the client a response of its own.
func (p *pendingResponses) end(between bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended, p.unsure = true, p.unsure || !between
	p.changed.Broadcast()
}
