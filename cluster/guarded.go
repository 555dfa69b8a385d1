package cluster

import "sync"

// guarded is a value under its own mutex. The zero value is ready for use.
type guarded[T any] struct {
	mu    sync.Mutex
	value T
}

func (g *guarded[T]) load() T {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.value
}

func (g *guarded[T]) store(v T) { g.update(func(old *T) { *old = v }) }

// update calls change under the mutex, and returns the value from before.
func (g *guarded[T]) update(change func(*T)) (before T) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before = g.value
	change(&g.value)
	return before
}
