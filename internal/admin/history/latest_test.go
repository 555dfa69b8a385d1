package history

import (
	"testing"
	"time"
)

func TestTheLatestRequestsCountHoweverSlowlyTheyCome(t *testing.T) {
	var l Latest
	var total Requests
	now := time.Now()
	failed, served := Requests{Total: 1, Errors: 1}, Requests{Total: 1}
	for _, c := range []struct {
		name  string
		times int
		each  Requests
		apart time.Duration
		want  Outcomes
	}{
		{"one failure", 1, failed, time.Hour, Outcomes{Count: 1, ErrorShare: 1, Idle: time.Hour}},
		{"a failure each hour", 11, failed, time.Hour, Outcomes{Count: 10, ErrorShare: 1, Idle: time.Hour}},
		{"a busy service", 1, Requests{Total: 100}, Step, Outcomes{Count: 100, Idle: Step}},
		{"a burst of failures", 1, Requests{Total: 1000, Errors: 1000}, time.Minute, Outcomes{Count: 10, ErrorShare: 1, Idle: time.Minute}},
		{"two successes after the burst", 2, served, time.Minute, Outcomes{Count: 10, ErrorShare: 0.8, Idle: time.Minute}},
		{"a stranger's 404s", 1, Requests{Total: 50, ClientErrors: 50}, Step, Outcomes{Count: 50, ClientErrorShare: 1, Idle: Step}},
	} {
		for range c.times {
			total = total.Plus(c.each)
			l.Record(now, map[Key]Requests{{}: total})
			now = now.Add(c.apart)
			l.Record(now, map[Key]Requests{{}: total})
		}
		if got := l.Outcomes(Key{}, total, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestTheLatestRequestsCanBeForgotten(t *testing.T) {
	now, failures := time.Now(), Requests{Total: 20, Errors: 20}
	for name, c := range map[string]struct {
		change  func(*Latest)
		present Requests
		want    uint64
	}{
		"nothing":            {func(*Latest) {}, failures, 20},
		"an earlier time":    {func(l *Latest) { l.Forget(now) }, failures, 20},
		"a later time":       {func(l *Latest) { l.Forget(now.Add(Step)) }, failures, 0},
		"a removed server":   {func(*Latest) {}, Requests{Total: 5, Errors: 5}, 0},
		"the same, recorded": {func(l *Latest) { l.Record(now, map[Key]Requests{{}: {Total: 5, Errors: 5}}) }, Requests{Total: 6, Errors: 5}, 1},
	} {
		var l Latest
		l.Record(now, map[Key]Requests{{}: failures})
		c.change(&l)
		if got := l.Outcomes(Key{}, c.present, now).Count; got != c.want {
			t.Errorf("%s: got %d requests, want %d", name, got, c.want)
		}
	}
}
