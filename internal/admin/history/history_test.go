package history

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

var web = Key{"web", 0}

// text returns the samples as JSON, without the brackets.
func text(s Samples) string {
	b, _ := json.Marshal(s)
	return strings.Trim(string(b), "[]")
}

func at(step int) time.Time { return time.Unix(1e9, 0).Add(time.Duration(step) * Step) }

func TestCountersBecomeRates(t *testing.T) {
	var r Recorder
	for _, c := range []struct {
		step     int
		connects uint64
		serving  bool
	}{
		{0, 100, true},
		{1, 110, true},
		{2, 110, true},
		{4, 160, true},  // a sample was missed
		{5, 160, false}, // a standby
		{6, 1, true},    // the counter has started again
		{7, 6, true},
	} {
		r.Record(at(c.step), []Reading{{Key: web, Connects: c.connects, FirstByte: 1500 * time.Microsecond}}, c.serving)
	}
	s := r.History().Series[0]
	if got, want := text(s.Connects), "2,0,null,5,null,null,1"; got != want {
		t.Errorf("connects: got %s, want %s", got, want)
	}
	if got, want := text(s.FirstByte), "1.5,null,null,1.5,null,null,1.5"; got != want {
		t.Errorf("first byte: got %s, want %s", got, want)
	}
	r.Record(at(1000), []Reading{{Key: web, Connects: 6}}, true)
	if got := text(r.History().Series[0].Connects); got != "0" || r.Idle(web) != 993*Step {
		t.Errorf("after a long pause: got %s, idle for %v", got, r.Idle(web))
	}
}

func TestSeriesAreBounded(t *testing.T) {
	var r Recorder
	var many []Reading
	for i := range MaxSeries + 7 {
		many = append(many, Reading{Key: Key{"web", i}})
	}
	r.Record(at(0), many, true)
	if h := r.History(); len(h.Series) != MaxSeries || h.Omitted != 7 {
		t.Errorf("got %d series, %d omitted", len(h.Series), h.Omitted)
	}
	r.Record(at(1), many[:1], true)
	if h := r.History(); len(h.Series) != 1 || h.Omitted != 0 {
		t.Errorf("after removal: got %d series, %d omitted", len(h.Series), h.Omitted)
	}
}

func TestHistorySpansAMoveOfTheAddress(t *testing.T) {
	var first, second Recorder
	for i := range 5 {
		first.Record(at(i), []Reading{{Key: web, Connects: uint64(10 * i)}}, i <= 3)
		second.Record(at(i).Add(time.Hour), []Reading{{Key: web, Connects: uint64(15 * i)}}, i >= 3)
	}
	b, err := json.Marshal(first.History().Tail(3))
	var theirs History
	if err != nil || json.Unmarshal(b, &theirs) != nil {
		t.Fatalf("%v: %s", err, b)
	}
	second.Fill(theirs)
	if got, want := text(second.History().Series[0].Connects), "2,3,3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzSamples(f *testing.F) {
	f.Add([]byte("[null,1.5,1e9,-3]"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var s Samples
		if json.Unmarshal(b, &s) != nil {
			return
		}
		if _, err := json.Marshal(s); err != nil {
			t.Errorf("%s cannot be written again: %v", b, err)
		}
	})
}
