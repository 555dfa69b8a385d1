package checks

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
	"pen/state"
)

// At a release, `go test -run ReleasedManual -record VERSION` stores each example of the manual with
// what that version makes of it.
var record = flag.String("record", "", "store the examples of this checkout's manual as those of that version")

// surroundings make a whole file of an example that is only a part of one. It gets the first with which
// it is accepted.
var surroundings = func() []string {
	const (
		site    = "acl office permit 192.0.2.0/24\nacl cdn permit 198.51.100.0/24\nservice shop\nserver a 10.0.9.1:80\nservice www\nlisten 81\nserver b 10.0.9.2:80\n"
		cluster = "cluster shop\npeers 10.0.0.11 10.0.0.12 10.0.0.13\n"
		address = cluster + "vip 192.0.2.1/32 dev lo\n"
	)
	return []string{"", "listen 81\n", site, site + "http\n", "acme_account a@example.com\n" + site + "http\n", address, address + site, cluster + site, cluster}
}()

const outcomeMark = "==> "

func TestExamplesOfTheReleasedManualKeepTheirMeaning(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the examples have paths and keywords of Linux")
	}
	dir := t.TempDir()
	if *record != "" {
		recordManual(t, dir, "testdata/manual-"+*record+".txtar")
	}
	manual, err := txtar.ParseFile("testdata/manual-2.0.0.txtar")
	if err != nil || len(manual.Files) < 200 {
		t.Fatalf("got %v, want 200 examples at least", err)
	}
	for _, f := range manual.Files {
		example, want, _ := strings.Cut(string(f.Data), outcomeMark)
		fixture.Equal(t, f.Name, outcomeOf(t, dir, example), want)
	}
}

// outcomeOf returns the verdict of `pen --check --offline` on a file, and its settings as `config` shows
// them.
func outcomeOf(t *testing.T, dir, text string) string {
	t.Helper()
	file := filepath.Join(dir, "pen.conf")
	line, err := config.ParseArgs([]string{"--check", "--offline", "-F", file})
	if err = errors.Join(err, os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	report := Checker{}.Check(t.Context(), line)
	if !report.OK() {
		return "refused\n"
	}
	statements, err := config.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	p, err := config.Planner{Resolve: config.NoLookup, AllowUnresolved: true, Local: line.Local, Now: fixture.Noon}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	running, err := p.View.Preview(state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel}}})
	if err != nil {
		t.Fatal(err)
	}
	var settings strings.Builder
	if err := config.WriteBrief(&settings, running, p.Local, CommentOutIdle); err != nil {
		t.Fatal(err)
	}
	return "accepted\n" + strings.NewReplacer(dir, "DIR", idlePrefix, "").Replace(settings.String())
}

func recordManual(t *testing.T, dir, to string) {
	t.Helper()
	manual := txtar.Archive{Comment: []byte("Written by released_manual_test.go. Do not edit.\n")}
	var seen []string
	for _, pattern := range []string{"README.md", "docs/*.md", "internal/config/notes/*.md", "deploy/examples/*.conf"} {
		pages, _ := filepath.Glob("../../../" + pattern) // the patterns are valid
		for _, page := range pages {
			for i, example := range examplesIn(t, page) {
				if slices.Contains(seen, example) {
					continue
				}
				seen = append(seen, example)
				accepted := func(before string) bool { return outcomeOf(t, dir, before+example) != "refused\n" }
				text := surroundings[max(0, slices.IndexFunc(surroundings, accepted))] + example
				name := fmt.Sprint(strings.TrimPrefix(page, "../../../"), " ", i+1)
				manual.Files = append(manual.Files, txtar.File{Name: name, Data: []byte(text + outcomeMark + outcomeOf(t, dir, text))})
			}
		}
	}
	if err := os.WriteFile(to, txtar.Format(&manual), 0o644); err != nil {
		t.Fatal(err)
	}
}

// examplesIn returns the examples of files in a guide, in a page of notes, or in a sample.
func examplesIn(t *testing.T, page string) (all []string) {
	t.Helper()
	b, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if filepath.Ext(page) == ".conf" {
		return []string{regexp.MustCompile(`(?m)^(#.*)?\n`).ReplaceAllString(string(b), "")}
	}
	for _, m := range regexp.MustCompile("(?ms)^ *```pen\n(.*?)^ *```$").FindAllStringSubmatch(string(b), -1) {
		all = append(all, m[1])
	}
	for _, lines := range regexp.MustCompile(`(?m)(^Example: .*\n)+`).FindAllString(string(b), -1) {
		if !strings.Contains(lines, "penctl") {
			all = append(all, strings.ReplaceAll(lines, "Example: ", ""))
		}
	}
	return all
}
