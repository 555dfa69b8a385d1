package proxy

import (
	"slices"
	"testing"
	"time"
)

// count returns how many there are.
func (s *slowClients) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byAge.Len()
}

func TestTheOldestSlowClientsAreDropped(t *testing.T) {
	var s slowClients
	var dropped []int
	now := time.Now()
	add := func(age int) func() {
		el := s.add(now.Add(-time.Duration(age)*time.Second), func() { dropped = append(dropped, age) }, 2)
		return func() { s.remove(el) }
	}
	add(2)
	removeOldest := add(4)
	add(3)
	removeOldest() // it has been dropped, and takes nobody else with it
	add(1)()
	add(1)
	if want := []int{4, 3}; !slices.Equal(dropped, want) || s.count() != 2 {
		t.Errorf("dropped %v and kept %d, want %v and 2", dropped, s.count(), want)
	}
}
