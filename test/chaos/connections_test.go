//go:build linux

package main

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

func TestJudgeOfAConnection(t *testing.T) {
	moves, single := promise{all: true, promoted: true}, promise{promoted: true}
	for name, c := range map[string]struct {
		err      error
		promise  promise
		promoted bool
		want     string // empty: nothing is wrong
		counts   connectionCounts
	}{
		"kept in a move":            {nil, moves, false, "", connectionCounts{kept: 1}},
		"survives":                  {nil, single, true, "", connectionCounts{survived: 1}},
		"reset in a move":           {io.EOF, moves, false, "nothing but planned moves", connectionCounts{}},
		"hangs in a move":           {context.DeadlineExceeded, moves, false, "nothing but planned moves", connectionCounts{}},
		"promoted and lost":         {io.EOF, single, true, "lost in a single fault", connectionCounts{}},
		"not promoted and lost":     {io.EOF, single, false, "", connectionCounts{broken: 1}},
		"lost in several faults":    {context.DeadlineExceeded, promise{}, true, "", connectionCounts{hung: 1}},
		"the machine stood still":   {io.EOF, promise{all: true, void: true}, false, "", connectionCounts{void: 1}},
		"nothing excuses a bad one": {streams.ErrCorrupted, promise{void: true}, false, "a corrupted byte", connectionCounts{}},
	} {
		var r streams.Report
		if c.err != nil {
			r.Failures = []streams.Failure{{Err: c.err}}
		}
		var counts connectionCounts
		got := counts.judge(r, c.promise, c.promise.covers(&connection{promoted: c.promoted}))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || counts != c.counts {
			t.Errorf("%s: got %q and %+v, want %q and %+v", name, got, counts, c.want, c.counts)
		}
	}
}

func TestDrainMustEnd(t *testing.T) {
	var d drainWatch
	for _, c := range []struct {
		draining           bool
		sockets, held, now int
		want               string
	}{
		{true, 2, 0, 5000, ""},
		{true, 0, 0, 6000, ""},
		{true, 0, 0, 8000, ""},
		{true, 0, 0, 8001, "has had no connection"},
		{true, 0, 9000, 9500, ""}, // another drain
		{false, 0, 9000, 20000, ""},
		{true, 1, 9000, 41000, ""},
		{true, 1, 9000, 41001, "longer than transfer_drain"},
	} {
		if got := d.look(c.draining, c.sockets, at(c.held), at(c.now)); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestWhoMaySend(t *testing.T) {
	moved := []lab.Answer{row(0, 1000, "pen1"), row(1010, 5000, "pen2")}
	talks := func(since int, pen1 reach) contact {
		return contact{at(since), []reach{pen1, {peers: []int{0}, linked: true}}}
	}
	whole, cut := reach{peers: []int{1}, linked: true}, reach{linked: true}
	for name, c := range map[string]struct {
		sent     int
		sight    lab.Sight
		contacts []contact
		stray    bool
		void     int
	}{
		"the holder":             {500, lab.Sight{Answers: moved}, nil, false, 0},
		"the end of its lease":   {1250, lab.Sight{Answers: moved}, nil, false, 0},
		"after its lease":        {1251, lab.Sight{Answers: moved}, []contact{talks(0, cut)}, true, 0},
		"in a drain":             {4000, lab.Sight{Answers: moved}, []contact{talks(0, whole)}, false, 0},
		"the end of its grant":   {2250, lab.Sight{Answers: moved}, []contact{talks(0, whole), talks(2000, cut)}, false, 0},
		"after its grant":        {2251, lab.Sight{Answers: moved}, []contact{talks(0, whole), talks(2000, cut)}, true, 0},
		"before the healing":     {2500, lab.Sight{Answers: moved}, []contact{talks(0, cut), talks(3000, whole)}, true, 0},
		"nobody holds":           {5251, lab.Sight{Answers: moved}, []contact{talks(0, whole)}, true, 0},
		"it never held":          {4000, lab.Sight{Answers: moved[1:]}, []contact{talks(0, whole)}, true, 0},
		"it was started again":   {4000, lab.Sight{Answers: moved}, []contact{talks(0, reach{peers: []int{1}, linked: true, started: at(2000)})}, true, 0},
		"queued without a cable": {4000, lab.Sight{Answers: moved}, []contact{talks(0, reach{}), talks(2000, cut)}, false, 0},
		"the observer slept":     {1400, lab.Sight{Answers: moved, Stalls: []lab.Stall{{At: at(1390), By: 200 * ms}}}, nil, false, 1},
	} {
		j := senderJudge{names: []string{"pen1", "pen2"}, held: make([]time.Time, 2)}
		wrong, void := j.look([]lab.Packet{{Node: "pen1", At: at(c.sent)}}, senderEvidence{c.sight, c.contacts, 250 * ms, 250 * ms})
		if (len(wrong) > 0) != c.stray || void != c.void {
			t.Errorf("%s: got %q and %d void, want a violation: %v, and %d void", name, wrong, void, c.stray, c.void)
		}
	}
}
