package proxy

import (
	"math/bits"
	"sync"
)

// connNumbers allocates connection numbers, 0 to max-1. A new connection gets the most recently
// allocated number if that is free again, otherwise the next free one above it, wrapping around.
// That is the order of the original pen.
//
// It is safe for concurrent use. The zero value has no numbers; see grow.
type connNumbers struct {
	mu   sync.Mutex // guards the rest
	max  int
	used int
	last int
	busy []uint64 // a bit for each number, set when it is taken
	full []uint64 // a bit for each word of busy, set when no bit of it is clear
}

// grow raises the count of numbers to max. It never shrinks.
func (c *connNumbers) grow(max int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if max <= c.max {
		return
	}
	words := (max + 63) / 64
	busy := make([]uint64, words)
	copy(busy, c.busy)
	if c.max%64 != 0 { // numbers beyond the old end were kept as taken
		busy[c.max/64] &= 1<<(c.max%64) - 1
	}
	if max%64 != 0 {
		busy[words-1] |= ^uint64(0) << (max % 64)
	}
	c.busy, c.max = busy, max
	c.full = make([]uint64, (words+63)/64)
	for w := range c.full { // words that do not exist are full
		c.full[w] = ^uint64(0)
	}
	for w := range busy {
		c.updateFull(w)
	}
}

// acquire allocates a number. It returns false if all are in use.
func (c *connNumbers) acquire() (int, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.used >= c.max {
		return 0, false
	}
	n, ok := c.free(c.last)
	if !ok {
		n, _ = c.free(0)
	}
	c.busy[n/64] |= 1 << (n % 64)
	c.updateFull(n / 64)
	c.used++
	c.last = n
	return n, true
}

// acquireAnyway is acquire for a connection that exists already. It adds numbers if none is free.
func (c *connNumbers) acquireAnyway() int {
	for {
		if n, ok := c.acquire(); ok {
			return n
		}
		all, _, _ := c.usage()
		c.grow(all + all/8 + 1)
	}
}

// release gives number n back, which was taken.
func (c *connNumbers) release(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.busy[n/64] &^= 1 << (n % 64)
	c.updateFull(n / 64)
	c.used--
}

// usage returns how many numbers there are, how many of them are taken, and
// which was taken last.
func (c *connNumbers) usage() (max, used, last int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.max, c.used, c.last
}

// free finds the first free number from n on.
func (c *connNumbers) free(n int) (int, bool) {
	w := n / 64
	if rest := ^c.busy[w] &^ (1<<(n%64) - 1); rest != 0 {
		return w*64 + bits.TrailingZeros64(rest), true
	}
	w++
	below := uint64(1)<<(w%64) - 1 // words already looked at
	for f := w / 64; f < len(c.full); f++ {
		if rest := ^c.full[f] &^ below; rest != 0 {
			w = f*64 + bits.TrailingZeros64(rest)
			return w*64 + bits.TrailingZeros64(^c.busy[w]), true
		}
		below = 0
	}
	return 0, false
}

func (c *connNumbers) updateFull(w int) {
	if ^c.busy[w] == 0 {
		c.full[w/64] |= 1 << (w % 64)
	} else {
		c.full[w/64] &^= 1 << (w % 64)
	}
}
