package proxy

import (
	"runtime"
	"slices"
	"testing"
)

func TestConnectionsOpenedOneByOneAreSpreadOverTheLoops(t *testing.T) {
	for _, loops := range []int{2, 6} {
		s := newTestProxy(t, Options{Loops: loops}, startServer(t, loopback, echo))
		for range 192 {
			exchange(t, s.dial(), "hello")
		}
		each := awaitLoops(s.engine, func(l *loop) int { return l.conns.used })
		if slices.Max(each)-slices.Min(each) > 3*spreadSlack {
			t.Errorf("the loops have %v connections, want about the same", each)
		}
		s.SetMode(Standby)
		s.spotless()
	}
}

func TestLoopsFollowTheUsableCPUs(t *testing.T) {
	for _, c := range []struct{ loops, cpus, want int }{{0, 0, runtime.NumCPU()}, {0, 3, 3}, {5, 3, 5}} {
		if got := New(Options{Loops: c.loops, CPUs: c.cpus}).engine.loopCount(); got != c.want {
			t.Errorf("%+v: got %d loops", c, got)
		}
	}
}
