package checks

import (
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

var planner = config.Planner{Resolve: fixture.Resolve, Now: fixture.Noon}

// load parses and plans a file that has no error of syntax.
func load(t *testing.T, text string) (*config.Plan, []config.Statement) {
	t.Helper()
	statements, err := config.ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	p, err := planner.Plan(t.Context(), statements)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return p, statements
}

// examined returns the findings about a file.
func examined(t *testing.T, text string) config.Report {
	t.Helper()
	return Checker{}.Examine(load(t, text))
}

// running returns the settings of a node that has read a file, whose lines may be separated by "; ".
func running(t *testing.T, text string) *config.Plan {
	t.Helper()
	p, _ := load(t, strings.ReplaceAll(text, "; ", "\n"))
	p.Local.Mentioned = p.Mentioned
	return p
}
