package config

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/state"

	"pen/internal/config/internal/fixture"

	"pgregory.net/rapid"
)

var update = flag.Bool("update", false, "write the golden files anew")

// The short names of the fixtures that most tests use.
var (
	noon  = fixture.Noon
	names = fixture.Resolve
	equal = fixture.Equal
	put   = fixture.Put
)

func planner() Planner { return Planner{Resolve: names, Now: noon} }

// read parses a file that has to be good.
func read(t rapid.TB, text string) []Statement {
	t.Helper()
	statements, err := ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatalf("parse: %v", err)
	}
	return statements
}

// plan carries statements out on a new state.
func plan(t *testing.T, statements []Statement) *Plan {
	t.Helper()
	p, err := planner().Plan(t.Context(), statements)
	if err != nil {
		t.Fatalf("plan: %v", err)
	}
	return p
}

// ops are operations as text, one each line.
func ops(all []state.Op) string {
	var b strings.Builder
	for _, o := range all {
		b.WriteString(o.String() + "\n")
	}
	return b.String()
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, name, got, string(want))
}

func write(t *testing.T, v *state.View, l Local) string {
	t.Helper()
	var b strings.Builder
	if err := Write(&b, v, l, noon); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func asRefused(err error) (*Refused, bool) { return errors.AsType[*Refused](err) }

// keepIdle is a markIdle for WriteBrief that leaves the lines as they are.
func keepIdle([]string, *state.View, *Local) {}
