package proxy

import (
	"slices"
	"sync"

	"pen/proxy/internal/http1"
)

// pendingResponses knows which requests of a connection have no answer yet. Of a server's
// bytes nothing is changed; but who may send what after a request with Upgrade or
// CONNECT depends on its answer, and so that must be found among the others.
type pendingResponses struct {
	mu       sync.Mutex // guards the rest
	changed  sync.Cond
	queue    []http1.Request // oldest first
	unsure   bool            // nobody knows any more where answers begin
	ended    bool            // no more come
	reset    bool            // because the server was left, or reset for a request that is none
	switched bool            // another protocol is spoken now
}

// maxPipelined is how many requests may be without an answer before the client's next
// one has to wait.
const maxPipelined = 64

func newPendingResponses() *pendingResponses {
	p := &pendingResponses{}
	p.changed.L = &p.mu
	return p
}

// add takes a request in whose answer is to come. If too many are due, those
// before it are sent with flush, and it waits.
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

// waitAll returns when all requests are answered, or it is certain that nobody will
// find out. It reports whether the last answer has switched to another protocol.
func (p *pendingResponses) waitAll() bool {
	p.wait(0)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.switched
}

// wait returns when no more than n answers are due, or no more come.
func (p *pendingResponses) wait(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queue) > n && !p.ended {
		p.changed.Wait()
	}
}

// pendingExactly reports whether nothing of an answer is on its way to the client, nor will be,
// while n are due.
func (p *pendingResponses) pendingExactly(n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == n && !p.unsure
}

// markReset notes that the end of the answers is of our making.
func (p *pendingResponses) markReset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reset = true
}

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

// GiveUp notes that the rest of what the server sends can not be told apart.
func (p *pendingResponses) GiveUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsure, p.queue = true, nil
	p.changed.Broadcast()
}

// end notes that no more answers come. If that is not between two of them, who gets
// them can not be told anything else.
func (p *pendingResponses) end(between bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended, p.unsure = true, p.unsure || !between
	p.changed.Broadcast()
}
