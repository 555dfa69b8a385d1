package poll

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// recorder is a test that only notes how it fails.
type recorder struct {
	testing.TB
	errors []string
	ended  bool
}

func (r *recorder) Error(args ...any)                 { r.errors = append(r.errors, fmt.Sprint(args...)) }
func (r *recorder) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }
func (r *recorder) FailNow()                          { r.ended = true }

func TestUntilReturnsWhenTheConditionHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		Until(t, time.Second, func() bool { return time.Since(began) >= 7*ms }, func() string {
			t.Error("the report is made without a failure")
			return ""
		}, Every(ms))
		if took := time.Since(began); took != 7*ms {
			t.Errorf("took %v, want 7ms", took)
		}
	})
}

func TestUntilEndsTheTestWithWhatItSawLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		attempts := 0
		Until(r, 10*ms, func() bool {
			attempts++
			return false
		}, func() string { return fmt.Sprint("attempt ", attempts) }, Every(4*ms))
		want := []string{"waited 10ms in vain", "attempt 4"}
		if !r.ended || !slices.Equal(r.errors, want) {
			t.Errorf("ended %t with %q, want an end with %q", r.ended, r.errors, want)
		}
	})
}

func TestExpectLetsTheTestGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, holds := range []bool{true, false} {
			r := &recorder{TB: t}
			got := Expect(r, time.Second, func() bool { return holds }, "no answer")
			if got != holds || r.ended || slices.Contains(r.errors, "no answer") == holds {
				t.Errorf("the condition is %t: got %t, ended %t with %q", holds, got, r.ended, r.errors)
			}
		}
	})
}

func TestHoldsAsksWithoutTimeToWait(t *testing.T) {
	if !Holds(0, func() bool { return true }) {
		t.Error("the condition was not asked")
	}
}

func TestRestGrowsWithTheAttempt(t *testing.T) {
	for _, c := range []struct{ attempt, waited, want time.Duration }{
		{0, time.Minute, 3 * ms},
		{2 * ms, time.Minute, 20 * ms},
		{10 * ms, 40 * ms, 10 * ms},
		{time.Second, time.Minute, 150 * ms},
	} {
		if got := rest(c.attempt, c.waited, nil); got != c.want {
			t.Errorf("after an attempt of %v and %v in all: got %v, want %v", c.attempt, c.waited, got, c.want)
		}
	}
}
