package config

import (
	"testing"

	"pen/state"
)

const allPages = "listen 80\nhttp\nerror_page 502 /a\nerror_page 503 /b\nerror_page 504 /c\n"

func TestEachStatusHasItsPage(t *testing.T) {
	for text, want := range map[string][]string{
		allPages:                     {"error_page 502 /a", "error_page 503 /b", "error_page 504 /c"},
		allPages + "no error_page\n": {"no error_page"},
		allPages + "no error_page\nerror_page 504 /d": {"error_page 504 /d"},
		"http\nerror_page 503 /502":                   {"error_page 503 /502"},
	} {
		first := planned(t, text)
		equal(t, text, errorPageLines(&first.View.Service("").Settings), want)
		if ops := state.Diff(first.View, planned(t, writtenPlan(t, first)).View); len(ops) > 0 {
			t.Errorf("%q: written and read, it differs by %v", text, ops)
		}
	}
	equal(t, "public files", planned(t, allPages).Local.PublicFiles, []string{"/a", "/b", "/c"})
}

func TestAnOptionOverridesOnlyItsOwnSavedPage(t *testing.T) {
	line := CommandLine{Statements: read(t, "error_page 502 /option\n")}
	for text, want := range map[string]int{"error_page 502 /a": 0, "no error_page": 0, "error_page 503 /a": 1} {
		saved := read(t, text+"\n")
		saved[0].Generated = true
		if kept, warned := len(line.WithoutOverridden(saved)), len(line.Conflicts(saved)); kept != want || warned != 1-want {
			t.Errorf("%s: %d lines kept and %d warnings, want %d and %d", text, kept, warned, want, 1-want)
		}
	}
}

func TestADifferenceHasTheSubjectOfItsOperation(t *testing.T) {
	before := planned(t, allPages+"health_header A b\nhealth_header C d\n")
	for _, text := range []string{"error_page 502 /x", "error_page 503 /x", "error_page 504 /x", "health_header c x"} {
		after := planned(t, allPages+"health_header A b\nhealth_header C d\n"+text)
		found, ops := Differences(before.View, after.View), state.Diff(before.View, after.View)
		if len(found) != 2 || len(ops) != 1 || found[1].Line != text || found[1].Subject != Subjects(ops[0]) {
			t.Errorf("%s: got %v and %v", text, found, ops)
		}
	}
}
