package doctor

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/config"
	"pen/state"
)

// watched returns a Doctor that runs one check until the test ends, and its impairment.
func watched(t *testing.T, c check) (*Doctor, *atomic.Value) {
	var impaired atomic.Value
	impaired.Store("")
	d := New(Config{
		Local: func() *config.Local { return nil }, View: func() *state.View { return nil },
		SetImpaired: func(why string) { impaired.Store(why) },
	})
	d.checks = []check{c}
	var watching sync.WaitGroup
	watching.Go(func() { d.Watch(t.Context()) })
	t.Cleanup(watching.Wait)
	return d, &impaired
}

func TestOnlyALastingFindingImpairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Bool
		d, impaired := watched(t, check{name: "firewall", impairs: true, run: func(*machine) ([]Finding, error) {
			if closed.Load() {
				return []Finding{{What: "dropped", Impairment: "port 80"}}, nil
			}
			return nil, nil
		}})
		synctest.Wait()
		for _, step := range []struct {
			closed   bool
			lasts    time.Duration
			findings int
			want     string
		}{
			{true, often + confirmAfter/2, 1, ""},
			{false, confirmAfter, 0, ""},
			{true, often + confirmAfter, 1, "port 80"},
			{false, often, 0, ""},
		} {
			closed.Store(step.closed)
			time.Sleep(step.lasts)
			synctest.Wait()
			if got := impaired.Load(); got != step.want || len(d.Findings()) != step.findings {
				t.Fatalf("%+v: impaired %q, findings %v", step, got, d.Findings())
			}
		}
	})
}

func TestACostlyCheckRunsLessOften(t *testing.T) {
	for _, c := range []struct {
		cost   time.Duration
		urgent bool
		want   time.Duration
	}{
		{time.Millisecond, true, 2 * time.Second},
		{time.Millisecond, false, 30 * time.Second},
		{500 * time.Millisecond, true, 100 * time.Second},
		{time.Minute, true, 5 * time.Minute},
	} {
		if got := pause(c.cost, c.urgent); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
