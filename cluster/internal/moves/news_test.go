package moves

import (
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/transport"
)

// tell passes all that one record has to another. Each has its own clock.
func tell(t *testing.T, from *Record, sent time.Time, to *Record, arrived time.Time) {
	t.Helper()
	news, _ := from.News(0, sent)
	if err := to.Merge(news, arrived); err != nil {
		t.Fatal(err)
	}
}

func TestTimesTravelAsAges(t *testing.T) {
	from, to := recordOf(held(1, 1, 0, 10), held(2, 2, 11, 20)), new(Record)
	tell(t, from, at(20), to, at(1020))
	if got, want := describe(to), "1>2@1011"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPromptNewsCorrectsLateNews(t *testing.T) {
	from, to := recordOf(held(1, 1, 0, 10), held(2, 2, 11, 20)), new(Record)
	for _, step := range []struct {
		delay float64
		want  string
	}{
		{30, "1>2@41"},
		{0.0625, "1>2@11.0625"},
		{30, "1>2@11.0625"},
		{0, "1>2@11.0625"}, // the difference is too small to change a time that was shown
	} {
		tell(t, from, at(20), to, at(20+step.delay))
		if got := describe(to); got != step.want {
			t.Errorf("after news that took %g s: got %q, want %q", step.delay, got, step.want)
		}
	}
}

func TestNewsHasOnlyWhatHasChanged(t *testing.T) {
	r := recordOf(held(1, 1, 0, 10), held(2, 2, 11, 20))
	_, version := r.News(0, at(20))
	r.Add(held(1, 1, 0, 10))
	if got, _ := r.News(version, at(20)); string(got) != "[]" {
		t.Errorf("without a change: got %s, want []", got)
	}
	r.Add(held(2, 2, 11, 21))
	news, _ := r.News(version, at(20))
	got, err := parseNews(news)
	if err != nil || len(got) != 1 || got[0].Length != 10*time.Second {
		t.Errorf("got %+v and %v, want the second tenure with its new length", got, err)
	}
}

func TestTheLargestRecordIsAccepted(t *testing.T) {
	from, to := new(Record), new(Record)
	text := transport.ReasonText(strings.Repeat("<", 1000))
	for i := range maxTenures {
		tenure := held(byte(1+i%2), uint64(i), float64(i), float64(i+1))
		tenure.Reason = text
		tenure.Observed = text
		tenure.Yielded = text
		from.Add(tenure)
	}
	tell(t, from, at(1000), to, at(1000))
	if got, want := describe(to), describe(from); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

const goodEntry = `{"node":"10000000000000000000000000000000","age_ns":5,"length_ns":5}`

var badNews = map[string]string{
	"no list":              `{}`,
	"no node":              `[` + goodEntry + `,{}]`,
	"a bad id":             `[{"node":"n1"}]`,
	"a negative length":    `[{"node":"10000000000000000000000000000000","length_ns":-1}]`,
	"an end in the future": `[{"node":"10000000000000000000000000000000","age_ns":5,"length_ns":6}]`,
	"too old":              `[{"node":"10000000000000000000000000000000","age_ns":9000000000000000000}]`,
	"too many":             `[` + strings.Repeat(goodEntry+",", maxTenures) + goodEntry + `]`,
	"too long":             `[` + goodEntry + strings.Repeat(" ", maxNewsBytes) + `]`,
}

func TestBadNewsChangesNothing(t *testing.T) {
	for name, news := range badNews {
		r := new(Record)
		err := r.Merge([]byte(news), start)
		if got := r.Last(); err == nil || got != (Tenure{}) {
			t.Errorf("%s: got %+v and %v, want nothing and an error", name, got, err)
		}
	}
}

// Whatever a record accepts is safe to print, and is accepted by the next node.
func FuzzMerge(f *testing.F) {
	f.Add([]byte(`[` + goodEntry + `]`))
	f.Add([]byte(`[{"node":"30000000000000000000000000000000","reason":"a\nb","observed":"\u001b","yielded":"\u0000"}]`))
	f.Add([]byte(badNews["too old"]))
	f.Fuzz(func(t *testing.T, news []byte) {
		r := recordOf(held(1, 1, 0, 10), held(2, 2, 11, 20))
		if r.Merge(news, at(20)) != nil {
			return
		}
		for _, e := range r.entries {
			for _, text := range []string{e.Reason, e.Observed, e.Yielded} {
				if strings.ContainsFunc(text, func(c rune) bool { return c < ' ' }) || len(text) > 200 {
					t.Errorf("got the text %q, want a short and printable one", text)
				}
			}
		}
		tell(t, r, at(20), new(Record), at(20))
	})
}
