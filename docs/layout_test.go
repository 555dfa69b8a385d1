package docs_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// projectFiles lists the project's files with an extension, relative to its root.
func projectFiles(t *testing.T, ext string) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(".."), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name()[0] == '.' || slices.Contains([]string{"bin", "testdata", "vendor"}, d.Name())):
			return fs.SkipDir
		case path.Ext(name) == ext:
			files = append(files, name)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("got %q, %v, want the %s files", files, err, ext)
	}
	return files
}

// TestLinesAreWrapped at 100 characters, except in tables and code blocks.
func TestLinesAreWrapped(t *testing.T) {
	for _, file := range projectFiles(t, ".md") {
		// Operators copy indented commands, so only the listings for developers may be wider.
		listings := path.Base(file) == "DESIGN.md" || strings.HasPrefix(file, "test/")
		fenced := false
		for i, line := range strings.Split(read(t, "../"+file), "\n") {
			switch text := strings.TrimSpace(line); {
			case strings.HasPrefix(text, "```"):
				fenced = !fenced
			case fenced, strings.HasPrefix(text, "|"), listings && strings.HasPrefix(line, "    "):
			case utf8.RuneCountInString(line) > 100:
				t.Errorf("%s:%d: got %d characters, want 100 at most", file, i+1, utf8.RuneCountInString(line))
			}
		}
	}
}

// TestDocumentsStayShort counts words as wc does. At a limit, make room by removing what is said twice.
func TestDocumentsStayShort(t *testing.T) {
	manual, notes := 0, 0
	for _, file := range projectFiles(t, ".md") {
		words := len(strings.Fields(read(t, "../"+file)))
		switch {
		case file == "README.md", strings.HasPrefix(file, "docs/"):
			manual += words
		case path.Base(file) == "DESIGN.md":
			notes += words
		}
	}
	if limit := 72_000; manual > limit {
		t.Errorf("the README and docs have %d words, want %d at most", manual, limit)
	}
	if limit := 37_390; notes > limit {
		t.Errorf("the design notes have %d words, want %d at most", notes, limit)
	}
}

func TestManualPagesAreWrapped(t *testing.T) {
	for _, page := range append(projectFiles(t, ".1"), projectFiles(t, ".5")...) {
		for i, line := range strings.Split(read(t, "../"+page), "\n") {
			if n := utf8.RuneCountInString(line); n > 100 {
				t.Errorf("%s:%d: got %d characters, want 100 at most", page, i+1, n)
			}
		}
	}
}

// TestTablesAreWhole: each has a head, and as many cells in every row as there.
func TestTablesAreWhole(t *testing.T) {
	table := regexp.MustCompile(`(?m)(^ *\|.*\n)+`)
	bars := func(row string) int { return strings.Count(row, "|") - strings.Count(row, `\|`) }
	for _, page := range pages(t) {
		for _, text := range table.FindAllString(read(t, page), -1) {
			rows := slices.Collect(strings.Lines(text))
			if len(rows) < 2 || !strings.Contains(rows[1], "| ---") {
				t.Errorf("%s: a table has no head: %s", page, rows[0])
			}
			for _, row := range rows {
				if got, want := bars(row)-1, bars(rows[0])-1; got != want {
					t.Errorf("%s: got %d cells, want %d: %s", page, got, want, row)
				}
			}
		}
	}
}
