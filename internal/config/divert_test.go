package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestDivertLinesAreReadAndWrittenInOrder(t *testing.T) {
	p := planned(t, `divert header X-Canary canary
divert method PUT POST writer # a comment
divert header User-Agent Mobile  Safari phones
divert header Gone soon
no divert header gone
divert header x-canary other
`)
	want := []string{"divert header x-canary other", "divert method PUT POST writer", "divert header User-Agent Mobile Safari phones"}
	equal(t, "lines", divertLines(p.View.Services[0]), want)
	if ops := state.Diff(p.View, planned(t, writtenPlan(t, p)).View); len(ops) > 0 {
		t.Errorf("written and read, it differs by %v", ops)
	}
}

func TestDiffShowsAnotherOrderOfDivertLines(t *testing.T) {
	first, second := planned(t, "divert header A a\ndivert header B b\n"), planned(t, "divert header B b\ndivert header A a\n")
	got, ops := Differences(first.View, second.View), state.Diff(first.View, second.View)
	if len(got) == 0 || len(ops) == 0 || got[0].Subject != Subjects(ops[0]) {
		t.Errorf("got the differences %v and the operations %v, want them to have one subject", got, ops)
	}
}

func TestDivertAtTheControlPort(t *testing.T) {
	s := newSession(t)
	for _, c := range []struct{ command, want string }{
		{"divert", ""},
		{"divert method PUT POST a", ""},
		{"divert header X-Canary b", ""},
		{"divert", "divert method PUT POST a\ndivert header X-Canary b\n"},
		{"no divert method POST PUT", ""},
		{"divert", "divert header X-Canary b\n"},
	} {
		equal(t, c.command, s.ask(c.command), c.want)
	}
	if got, want := s.ask("no divert header X-Canary b"), "without its service"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDivertMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"divert method writer":                "write method METHOD",
		"divert header X-Canary":              "header NAME [TEXT] SERVICE",
		"divert method PUT,POST writer":       "is not a method",
		"divert method !GET writer":           "list each one",
		"divert header X-Canary: 1 canary":    "no colon",
		"divert header X-Forwarded-For 1 a":   "pen sets it",
		"divert header x_forwarded_proto h a": "pen sets it",
		"divert path /a a":                    "method",
		"defaults\ndivert method PUT a":       "put divert into each service",
	} {
		if _, err := ParseReader("pen.conf", strings.NewReader(text+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// FuzzDivert checks that an accepted line survives being saved.
func FuzzDivert(f *testing.F) {
	f.Add("method PUT POST writer")
	f.Add("method PUT !") // only the plan refuses the name of this service
	f.Add(`header a b  "c#" \ d`)
	f.Fuzz(func(t *testing.T, words string) {
		statements, err := ParseReader("pen.conf", strings.NewReader("divert "+words+"\n"))
		if err != nil || len(statements) != 1 || len(statements[0].Args) == 0 {
			return
		}
		want, _ := statements[0].divert()
		if _, err := planner().Plan(t.Context(), statements); err != nil {
			return
		}
		again, err := ParseReader("pen.conf", strings.NewReader(want.String()+"\n"))
		if err != nil || len(again) != 1 {
			t.Fatalf("%q is read back as %v, %v", want, again, err)
		}
		if got, _ := again[0].divert(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
