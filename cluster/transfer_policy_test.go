package cluster

import (
	"testing"
	"time"
)

// TestSuccessorAfterAFailure: the best successor did not take the address a moment ago, and
// is still the best by its rank.
func TestSuccessorAfterAFailure(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name      string
		notBefore time.Time
		best      string
		inBackoff bool
		serves    bool
		another   string
		want      string
	}{
		{name: "the first time", best: "a", another: "b", want: "a"},
		{name: "nobody is there"},
		{name: "it failed, and another is there", best: "a", inBackoff: true, another: "b", want: "b"},
		{name: "it failed, and nobody else is there", best: "a", inBackoff: true},
		{name: "it failed, and this node can hold it", best: "a", inBackoff: true, serves: true, another: "b"},
		{name: "it was given away a moment ago", notBefore: now.Add(time.Second), best: "a", another: "b"},
	} {
		p := transferPolicy{notBefore: c.notBefore}
		if got := p.successor(now, c.best, c.inBackoff, c.serves, c.another); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
