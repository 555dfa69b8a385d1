//go:build linux

package topology

import (
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestJudge(t *testing.T) {
	now, timeout := time.Now(), os.ErrDeadlineExceeded
	move, cut := event{fault: transfer, to: 1, drains: true}, event{fault: powerCut, to: 1, began: now}
	reader, local := stream{reader: true, survive: true}, stream{client: container}
	for name, c := range map[string]struct {
		record  record
		control int // events that it has passed without the features
		want    []breach
	}{
		"kept":                 {record{last: move}, 0, nil},
		"opens only without":   {record{err: io.EOF}, 1, []breach{{1, ""}, {2, ""}}},
		"a wrong byte":         {record{last: cut, err: errCorrupted}, 0, []breach{{1, ""}}},
		"hangs in a move":      {record{last: move, err: timeout}, 0, []breach{{2, ""}, {4, ""}}},
		"reset with its node":  {record{last: cut, err: io.EOF}, 0, nil},
		"protected and reset":  {record{last: cut, protected: true, err: io.EOF}, 0, []breach{{2, ""}}},
		"never protected":      {record{denied: "segment_size"}, 0, []breach{{3, ""}}},
		"an old reader":        {record{stream: reader, last: cut, err: timeout}, 0, []breach{{4, ""}}},
		"a young reader":       {record{stream: reader, opened: now, last: cut, err: timeout}, 0, []breach{{4, exceptYoung}}},
		"drained, not reset":   {record{stream: reader, last: event{fault: stop, from: 1, to: 1}, err: timeout}, 0, []breach{{4, ""}}},
		"a young sender":       {record{opened: now, last: cut, err: timeout}, 0, []breach{{4, ""}}},
		"on the successor":     {record{stream: local, last: move, err: io.EOF}, 0, []breach{{2, exceptSuccessor}}},
		"there, and later":     {record{stream: local, stranded: true, err: timeout}, 0, []breach{{2, exceptSuccessor}, {4, exceptOnNode}}},
		"there, but protected": {record{stream: local, last: move, protected: true, err: io.EOF}, 0, []breach{{2, ""}}},
	} {
		if got := (Topology{clientNode: 1}).judge(&c.record, &record{passed: c.control}); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestManualStatesTheExceptions(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/moves.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, quote := range []string{exceptSuccessor, exceptOnNode, exceptUDP, exceptNoSurvive, exceptYoung, exceptDraining} {
		if !strings.Contains(text, quote) {
			t.Errorf("the manual does not say %q: quote its new words, or drop the exception", quote)
		}
	}
}

func TestStallExcusesOnlyItsStepAndNoWrongByte(t *testing.T) {
	with := &run{plan: Draw(1, 2), stalled: map[int]bool{1: true}, records: []*record{
		{},
		{last: event{step: 1}, err: os.ErrDeadlineExceeded},
		{last: event{step: 1}, err: errCorrupted},
		{last: event{step: 2}, err: io.EOF},
	}}
	var tally Tally
	wrong, void := tally.add(with, &run{})
	if want := [3]int{kept: 1, reset: 2, silent: 1}; len(wrong) != 2 || len(void) != 1 || tally.outcomes[0] != want {
		t.Errorf("got violations %q, void %q and outcomes %v; want 2, 1 and %v", wrong, void, tally.outcomes[0], want)
	}
}

func TestShorterPlanIsTheBeginningOfALongerOne(t *testing.T) {
	short, long := Draw(23, 3), Draw(23, 20)
	if long.steps = long.steps[:3]; !reflect.DeepEqual(short, long) {
		t.Errorf("got\n%v\nwant\n%v", short, long)
	}
}
