package history

import (
	"encoding/json"
	"testing"
	"time"
)

func TestWindowForgetsAfterAMinute(t *testing.T) {
	var w Window
	key, now := Key{"web", 0}, time.Unix(1000, 0)
	want := func(present, grown Requests, perSecond float64) {
		t.Helper()
		if got, rate := w.Recent(key, present, now.Add(Step)); got != grown || rate != perSecond {
			t.Errorf("got %+v at %v/s, want %+v at %v/s", got, rate, grown, perSecond)
		}
	}
	w.Record(now, nil)
	present := Requests{Total: 50, Errors: 40}
	want(present, present, 10) // before the first sample
	for range RequestWindow / Step {
		now, present.Total = now.Add(Step), present.Total+5
		w.Record(now, map[Key]Requests{key: present})
	}
	present.Total += 5
	want(present, Requests{Total: 60}, 1)
	want(Requests{Total: 20}, Requests{Total: 20}, 2) // the server has a new address
}

func TestRequestSamples(t *testing.T) {
	var r Recorder
	web, db, now := Key{"web", 0}, Key{"db", 0}, time.Unix(1000, 0)
	r.Record(now, []Reading{{Key: web, HTTP: true}, {Key: db}}, true)
	r.Record(now.Add(Step), []Reading{{Key: web, HTTP: true, Requests: Requests{50, 5, 40, 80_000, 0, 0}}, {Key: db}}, true)
	all := r.History().Series
	if s := all[1]; s.Requests[Length-1] != 10 || s.Errors[Length-1] != 1 || s.ResponseTime[Length-1] != 2 {
		t.Errorf("got %v requests, %v errors, %v ms; want 10, 1, 2", s.Requests[Length-1], s.Errors[Length-1], s.ResponseTime[Length-1])
	}
	if known(all[0].Requests[Length-1]) {
		t.Error("a service without HTTP has a rate of requests")
	}
	var older Series
	if err := json.Unmarshal([]byte(`{"service":"web","connects":[3]}`), &older); err != nil || older.Connects[Length-1] != 3 || known(older.Requests[0]) {
		t.Errorf("a series without requests reads as %v, %v", older, err)
	}
}

func TestLatestErrorShareFollowsAChange(t *testing.T) {
	var w Window
	var total Requests
	now := time.Now()
	for i, c := range []struct {
		steps int
		each  Requests
		want  float64
	}{
		{9, Requests{Total: 1, Errors: 1}, 0}, // too few
		{1, Requests{Total: 1, Errors: 1}, 1},
		{12, Requests{Total: 100}, 0},
		{2, Requests{Total: 100, Errors: 100}, 1},
		{1, Requests{Total: 100}, 0.5},
		{13, Requests{}, 0},
	} {
		for range c.steps {
			w.Record(now, map[Key]Requests{{}: total})
			now, total = now.Add(Step), total.Plus(c.each)
		}
		if got := w.LatestErrorShare(Key{}, total, 10); got != c.want {
			t.Errorf("phase %d: got %v, want %v", i, got, c.want)
		}
	}
}
