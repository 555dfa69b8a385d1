package cluster

import (
	"testing"
	"time"

	"pen/cluster/internal/transport"
)

// The loser of a split brain may release the address before the winner has heard that it held it.
func TestAPeersPastFallbackIsDatedOnce(t *testing.T) {
	table := newPeerTable(func(string, time.Time) bool { return false })
	hello, start := transport.Hello{Node: ID{1}, Boot: ID{2}}, time.Now()
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	for _, step := range []struct {
		name   string
		now    int
		report nodeReport
		want   time.Time
	}{
		{"never", 1, nodeReport{}, time.Time{}},
		{"unseen", 10, nodeReport{PastFallbacks: &pastFallbacks{1, 2000}}, at(8)},
		{"the same in a late report", 13, nodeReport{PastFallbacks: &pastFallbacks{1, 3000}}, at(8)},
		{"again", 20, nodeReport{PastFallbacks: &pastFallbacks{2, 1000}}, at(19)},
		{"the other is in its first fallback", 30, nodeReport{Fallback: &fallbackStatusJSON{}}, at(19)},
		{"and has left it", 31, nodeReport{}, at(30)},
	} {
		table.record(hello, step.report, at(step.now))
		if got := table.get(hello.Node.String()).fallbackEnded; !got.Equal(step.want) {
			t.Errorf("%s: ended at %v, want %v", step.name, got, step.want)
		}
	}
}
