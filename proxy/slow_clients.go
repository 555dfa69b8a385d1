package proxy

import (
	queue "container/list"
	"sync"
	"sync/atomic"
	"time"
)

// slowClients are those under way in a service, the oldest first. As long as they
// are few, each has its time. When they are many, who takes longer than the grace
// goes, the oldest first, so that clients that do not go on can not keep the others
// out.
type slowClients struct {
	mu    sync.Mutex // guards the rest
	byAge queue.List // of *slowClient
	timer *time.Timer

	crowded atomic.Uint64 // that had to go
}

// maxSlowClients is how many of them f bears.
func (f *frontend) maxSlowClients() int {
	return max(1, min(maxHandshakes, f.settings.Load().ConnMax/2))
}

type slowClient struct {
	began   time.Time
	abort   func()
	evicted atomic.Bool // had to go
}

// add adds a handshake, of which there should be limit at most. leave ends it from
// outside.
func (s *slowClients) add(leave func(), limit int) *queue.Element {
	return s.addBegun(time.Now(), leave, limit)
}

// addBegun is add for one that has begun before.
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

// remove takes a handshake out, and reports whether it had to go.
func (s *slowClients) remove(el *queue.Element) (gone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hs := el.Value.(*slowClient)
	if gone = hs.evicted.Load(); !gone {
		s.byAge.Remove(el)
	}
	return gone
}

// evict makes the slow ones go while there are more than limit, and comes back when
// the next one is slow. The caller holds mu.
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
