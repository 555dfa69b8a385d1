package proxy

import (
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// The script was recorded from the original with 6 connections: who opens gets
// the slot behind the letter, minus closes.
func TestSlotsAreTakenInTheOriginalsOrder(t *testing.T) {
	const script = "a0 b1 c2 d3 -b e4 -a f5 g0 -c -d h1 i2 j3 -h -i k1 l2 -l -k m2 n1"
	var c connNumbers
	c.grow(6)
	at := map[byte]int{}
	for step := range strings.FieldsSeq(script) {
		if step[0] == '-' {
			c.release(at[step[1]])
			continue
		}
		n, ok := c.acquire()
		if want := int(step[1] - '0'); !ok || n != want {
			t.Fatalf("%c: got slot %d %v, want %d", step[0], n, ok, want)
		}
		at[step[0]] = n
	}
	if max, used, last := c.usage(); max != 6 || used != 6 || last != 1 {
		t.Errorf("got %d max, %d used, %d last, want 6, 6, 1", max, used, last)
	}
	if _, ok := c.acquire(); ok {
		t.Error("a slot was free when all are taken")
	}
}

// naive is the original's way: a walk over all slots.
type naive struct {
	busy []bool
	last int
}

func (s *naive) acquire() (int, bool) {
	for step := range s.busy {
		i := (s.last + step) % len(s.busy)
		if !s.busy[i] {
			s.busy[i], s.last = true, i
			return i, true
		}
	}
	return 0, false
}

func TestSlotsAnswerLikeAWalk(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var c connNumbers
		model := naive{busy: make([]bool, rapid.IntRange(1, 300).Draw(t, "max"))}
		c.grow(len(model.busy))
		var taken []int
		t.Repeat(map[string]func(*rapid.T){
			"take": func(t *rapid.T) {
				for range rapid.IntRange(1, 100).Draw(t, "n") {
					got, ok := c.acquire()
					want, wantOK := model.acquire()
					if got != want || ok != wantOK {
						t.Fatalf("got %d %v, want %d %v", got, ok, want, wantOK)
					}
					if ok {
						taken = append(taken, got)
					}
				}
			},
			"give": func(t *rapid.T) {
				for range min(len(taken), rapid.IntRange(1, 80).Draw(t, "n")) {
					i := rapid.IntRange(0, len(taken)-1).Draw(t, "i")
					c.release(taken[i])
					model.busy[taken[i]] = false
					taken = append(taken[:i], taken[i+1:]...)
				}
			},
			"grow": func(t *rapid.T) {
				max := rapid.IntRange(1, 5000).Draw(t, "max")
				c.grow(max)
				if more := max - len(model.busy); more > 0 {
					model.busy = append(model.busy, make([]bool, more)...)
				}
			},
		})
	})
}

func TestSlotsAreNeverTakenTwice(t *testing.T) {
	var c connNumbers
	c.grow(130)
	for range 125 { // so that words become full, and numbers scarce
		c.acquire()
	}
	c.release(3)
	c.release(70)
	var held [130]sync.Mutex
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 2000 {
				if n, ok := c.acquire(); ok {
					if !held[n].TryLock() {
						t.Errorf("slot %d was taken twice", n)
						return
					}
					held[n].Unlock()
					c.release(n)
				}
			}
		})
	}
	wg.Wait()
	if _, used, _ := c.usage(); used != 123 {
		t.Errorf("%d slots are in use, want 123", used)
	}
}

func TestTheOnlyFreeSlotIsFound(t *testing.T) {
	const size = 3*blockNumbers + 7
	var c connNumbers
	c.grow(size)
	for range size {
		c.acquire()
	}
	for _, want := range []int{0, size - 1, blockNumbers, blockNumbers - 1, 63, 64, 2*blockNumbers + 100} {
		c.release(want)
		if got, ok := c.acquire(); got != want || !ok {
			t.Errorf("got %d %v, want %d", got, ok, want)
		}
	}
}
