package tier

import (
	"runtime"
	"testing"
)

// outcome records how a test would end.
type outcome struct {
	testing.TB
	ended chan string
}

func (o outcome) Skipf(string, ...any)  { o.end("skipped") }
func (o outcome) Fatalf(string, ...any) { o.end("failed") }

func (o outcome) end(how string) {
	o.ended <- how
	runtime.Goexit()
}

func TestNeed(t *testing.T) {
	for _, c := range []struct {
		tier, ci string
		there    bool
		want     string
	}{
		{"quick", "", true, "skipped"},
		{"quick", "1", false, "skipped"},
		{"root", "", true, "run"},
		{"root", "", false, "skipped"},
		{"long", "1", false, "failed"},
		{"", "", true, "run"},
		{"", "", false, "skipped"},
		{"short", "", true, "failed"},
	} {
		t.Setenv("PEN_TIER", c.tier)
		t.Setenv("PEN_CI", c.ci)
		o := outcome{t, make(chan string)}
		go func() {
			Need(o, c.there, "something")
			o.end("run")
		}()
		if got := <-o.ended; got != c.want {
			t.Errorf("%+v: the test is %s", c, got)
		}
	}
}

func TestOnlyLong(t *testing.T) {
	for name, want := range map[string]string{"quick": "skipped", "root": "skipped", "long": "run", "": "run"} {
		t.Setenv("PEN_TIER", name)
		o := outcome{t, make(chan string)}
		go func() {
			OnlyLong(o, "needs another build")
			o.end("run")
		}()
		if got := <-o.ended; got != want {
			t.Errorf("in the tier %q the test is %s, want %s", name, got, want)
		}
	}
}

func TestAllocsPerRun(t *testing.T) {
	var kept []byte
	for name, want := range map[string]float64{"quick": 0, "root": 1, "": 1} {
		t.Setenv("PEN_TIER", name)
		kept = nil
		if got := AllocsPerRun(t, 10, func() { kept = make([]byte, 100) }); got != want || kept == nil {
			t.Errorf("in the tier %q: got %v allocations and %d bytes, want %v and 100", name, got, len(kept), want)
		}
	}
}
