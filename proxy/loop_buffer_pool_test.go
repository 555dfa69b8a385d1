package proxy

import "testing"

// With http_reuse, every request under way that may be repeated holds a buffer.
func TestPoolKeepsManySpareBuffersOnlyForSmallData(t *testing.T) {
	for size, want := range map[int]int{
		100:       smallSpare,
		4 << 10:   smallSpare,
		4<<10 + 1: buffersSpare,
	} {
		var p pool
		var held []*pendingData
		for range smallSpare + 1 {
			held = append(held, p.store(make([]byte, size)))
		}
		for _, pd := range held {
			p.release(pd)
		}
		got := 0
		for _, spare := range p.buffers {
			got += len(spare)
		}
		if got != want {
			t.Errorf("data of %d bytes: got %d spare buffers, want %d", size, got, want)
		}
	}
}
