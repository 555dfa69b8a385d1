package htpasswd

import (
	"context"
	"errors"
	"net/netip"
	"sync"
)

// maxWaiting bounds the waiting password checks of one service. One client's checks are limited to a
// quarter of the places that are still free, so that a browser's burst fits, and a few clients cannot
// fill the queue.
const maxWaiting = 1024

// ErrCrowded says that a check was not made, because too many are waiting.
var ErrCrowded = errors.New("too many passwords are waiting to be checked")

// Workers limit how many hashes a process computes at a time, to the capacity of the channel.
type Workers chan struct{}

// Queue orders the hashing of one service. A check waits in three queues in turn: its client's, the
// service's, and the queue for the Workers. So clients take turns, and so do services, however many
// checks one of them has. It is safe for concurrent use.
type Queue struct {
	workers Workers
	turn    chan struct{}

	mu      sync.Mutex // protects the following fields, and clientLine.waiting
	clients map[netip.Prefix]*clientLine
	waiting int
}

type clientLine struct {
	turn    chan struct{}
	waiting int
}

// NewQueue returns a Queue that shares the workers w with the queues of other services.
func NewQueue(w Workers) *Queue {
	return &Queue{workers: w, turn: make(chan struct{}, cap(w)), clients: map[netip.Prefix]*clientLine{}}
}

// Check waits for its turn, and returns the user of f that the value of an Authorization header proves,
// or "". The error is ErrCrowded or ctx.Err().
func (q *Queue) Check(ctx context.Context, f *File, client netip.Addr, authorization []byte) (user string, _ error) {
	host, _ := client.Prefix(min(client.BitLen(), 64)) // one IPv6 host may use a whole /64
	line := q.join(host)
	if line == nil {
		return "", ErrCrowded
	}
	defer q.leave(host, line)
	for _, turn := range [...]chan struct{}{line.turn, q.turn, q.workers} {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return "", ctx.Err()
		}
		if user, worthHashing := f.Recall(authorization); !worthHashing { // an earlier check may have verified this password
			return user, nil
		}
	}
	return f.verify(ctx, authorization), ctx.Err()
}

// join adds a waiting check to the client's queue and returns that queue, or nil if the client has used
// up its share.
func (q *Queue) join(host netip.Prefix) *clientLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	line := q.clients[host]
	if line == nil {
		line = &clientLine{turn: make(chan struct{}, 1)}
	}
	if 4*line.waiting >= maxWaiting-q.waiting {
		return nil
	}
	q.clients[host] = line
	q.waiting++
	line.waiting++
	return line
}

func (q *Queue) leave(host netip.Prefix, line *clientLine) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting--
	line.waiting--
	if line.waiting == 0 {
		delete(q.clients, host)
	}
}
