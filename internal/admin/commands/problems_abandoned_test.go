package commands

import (
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/proxy"
	"pen/state"
)

func TestAbandonedRequests(t *testing.T) {
	type phase struct{ steps, served, abandoned, widespread uint64 } // the counts are for each step
	healthy, hung := phase{12, 100, 0, 0}, phase{12, 0, 10, 10}
	for _, c := range []struct {
		name     string
		response time.Duration
		phases   []phase
		want     facts.Level
	}{
		{"all hang", time.Second, []phase{healthy, hung}, facts.Critical},
		{"only a monitor is served", time.Second, []phase{healthy, {12, 1, 20, 20}}, facts.Critical},
		{"recovered", time.Second, []phase{healthy, hung, {1, 10, 0, 0}}, ""},
		{"one odd client", time.Second, []phase{{12, 5, 1000, 1}}, facts.Warning},
		{"no response since the start", 0, []phase{hung}, facts.Warning},
		{"clients leave their long polls", 5 * time.Minute, []phase{healthy, hung}, ""},
		{"between two rounds of polls", time.Second, []phase{healthy, {6, 0, 10, 10}}, ""},
		{"all leave at once", time.Second, []phase{healthy, {steps: 12}, {2, 0, 500, 500}}, ""},
	} {
		var window history.Window
		var w proxy.Waits
		s, now := &state.Service{Name: "web"}, time.Now()
		for _, p := range c.phases {
			for range p.steps {
				w.Served, w.Abandoned, w.Widespread = w.Served+p.served, w.Abandoned+p.abandoned, w.Widespread+p.widespread
				w.ServedMicros, w.AbandonedMicros = w.Served*uint64(c.response.Microseconds()), w.Abandoned*30e6
				now = now.Add(history.Step)
				window.Record(now, waitSeries(s, w))
			}
		}
		f, got := serviceOf(isUp), facts.Level("")
		f.Abandoned = abandonedLevel(&window, s, w)
		if p, found := clientProblem(&f); found {
			got = p.Level()
		}
		if got != c.want {
			t.Errorf("%s: level %q, want %q", c.name, got, c.want)
		}
	}
}
