package proxy

import (
	queue "container/list"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxHandshakes  = 1024        // concurrent ones per service before slow ones are dropped
	handshakeGrace = time.Second // how long one may take once that limit is exceeded
)

// slowClients lists a service's clients that are in a TLS handshake or sending a request head,
// oldest first. Up to a limit, each gets its full timeout. Above it, those older than
// handshakeGrace are dropped, oldest first, so that stalled clients cannot lock others out.
type slowClients struct {
	mu    sync.Mutex // guards the rest
	byAge queue.List // of *slowClient
	timer *time.Timer

	crowded atomic.Uint64 // clients dropped
}

// maxSlowClients returns the limit for each of f's slowClients lists.
func (f *frontend) maxSlowClients() int {
	return max(1, min(maxHandshakes, f.settings.Load().ConnMax/2))
}

type slowClient struct {
	began   time.Time
	abort   func()
	evicted atomic.Bool // it was dropped
}

// add adds a client, and drops slow ones if there are more than limit. leave aborts the client's
// connection if it is dropped.
func (s *slowClients) add(leave func(), limit int) *queue.Element {
	return s.addBegun(time.Now(), leave, limit)
}

// addBegun is add for a client that started earlier, at began.
func (s *slowClients) addBegun(began time.Time, leave func(), limit int) *queue.Element {
	s.mu.Lock()
	defer s.mu.Unlock()
	older := s.byAge.Back()
	for older != nil && older.Value.(*slowClient).began.After(began) {
		older = older.Prev()
	}
	hs := &slowClient{began: began, abort: leave}
	var el *queue.Element
	if older == nil {
		el = s.byAge.PushFront(hs)
	} else {
		el = s.byAge.InsertAfter(hs, older)
	}
	s.evict(limit)
	return el
}

// remove removes a client, and reports whether it had been dropped.
func (s *slowClients) remove(el *queue.Element) (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hs := el.Value.(*slowClient)
	if gone = hs.evicted.Load(); !gone {
		s.byAge.Remove(el)
	}
	return gone
}

// evict drops clients past their grace while there are more than limit, and sets a timer for the
// next one. The caller holds mu.
func (s *slowClients) evict(limit int) {
	for s.byAge.Len() > limit {
		oldest := s.byAge.Front()
		hs := oldest.Value.(*slowClient)
		if left := handshakeGrace - time.Since(hs.began); left > 0 {
			if s.timer != nil {
				s.timer.Stop()
			}
			s.timer = time.AfterFunc(left, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.evict(limit)
			})
			return
		}
		s.byAge.Remove(oldest)
		hs.evicted.Store(true)
		s.crowded.Add(1)
		hs.abort()
	}
}

// count returns how many there are.
func (s *slowClients) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byAge.Len()
}
