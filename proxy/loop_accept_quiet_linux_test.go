package proxy

import (
	"slices"
	"testing"
)

func TestQuietLoopAcceptsOneClientAndThenTheRest(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Loops: 1}, echoes(t)...)
	exchange(t, s.dial(), "first")
	var accepted []int
	s.inLoops(func(l *loop) {
		ln := l.listenerOf(l.queueOpen()[0])
		turn := func(clients, events int) {
			for range clients {
				s.dial()
			}
			before := l.conns.used
			l.queueAccept(ln)
			l.resumeAccept(events)
			accepted = append(accepted, l.conns.used-before)
		}
		l.resumeAccept(0)
		turn(4, 1)
		turn(0, 1)
		l.resumeAccept(0)
		turn(4, 2)
	})
	if want := []int{1, 3, 4}; !slices.Equal(accepted, want) {
		t.Errorf("got %v clients in a quiet turn, the next, and a busy one, want %v", accepted, want)
	}
}
