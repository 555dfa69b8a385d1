package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sourceStrings returns the string literals of the programs, for all platforms. A sum of
// strings is there as one, too, with %v for each part that is no literal.
func sourceStrings(t *testing.T) []string {
	t.Helper()
	return sourceStringsExcept(t, "bench", "test", "importer") // which has the words of other programs
}

// sourceStringsExcept is sourceStrings for all directories but those with these names.
func sourceStringsExcept(t *testing.T, dirs ...string) (all []string) {
	t.Helper()
	dirs = append(dirs, "testdata", "vendor")
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != ".." && (d.Name()[0] == '.' || slices.Contains(dirs, d.Name())):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if text := format(n); strings.ReplaceAll(text, "%v", "") != "" {
				all = append(all, text)
			}
		}
		return nil
	})
	if err != nil || len(all) < 1000 {
		t.Fatalf("got %d strings, %v, want those of all packages", len(all), err)
	}
	return all
}

// format returns an expression as a format string.
func format(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return format(n.X) + format(n.Y)
		}
	}
	return "%v"
}

// linesWith returns the lines that contain part. Regular expressions are slow on whole files, above
// all under the race detector.
func linesWith(text, part string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			b.WriteString(line)
		}
	}
	return b.String()
}
