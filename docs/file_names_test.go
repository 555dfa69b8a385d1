package docs_test

import (
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goFileName matches the name of a Go file, or a pattern of names, with or without its directory.
var goFileName = regexp.MustCompile(`(?:[a-z0-9]+/)*[a-z0-9*][a-z0-9_*]*\.go\b`)

// foreignFiles are files of libraries, which the reasons for some decisions cite.
var foreignFiles = []string{"raft.go", "security.go"}

// TestNamedFilesExist: the maps in the documents and the pointers in comments follow a rename.
func TestNamedFilesExist(t *testing.T) {
	sources := projectFiles(t, ".go")
	check := func(file, text string) {
		text = linesWith(text, ".go")
		for _, at := range goFileName.FindAllStringIndex(text, -1) {
			name := text[at[0]:at[1]]
			isSuffix := at[0] > 0 && text[at[0]-1] == '_' // such as _linux.go
			if !isSuffix && !slices.Contains(foreignFiles, name) && !slices.ContainsFunc(sources, func(f string) bool { return endsWith(f, name) }) {
				t.Errorf("%s names %s, and there is no such file", file, name)
			}
		}
	}
	for _, file := range projectFiles(t, ".md") {
		check(file, read(t, "../"+file))
	}
	for _, file := range sources {
		parsed, err := parser.ParseFile(token.NewFileSet(), "../"+file, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, comment := range parsed.Comments {
			check(file, comment.Text())
		}
	}
}

// endsWith reports whether the last elements of a path match pattern.
func endsWith(file, pattern string) bool {
	if !strings.Contains(pattern, "*") {
		return file == pattern || strings.HasSuffix(file, "/"+pattern)
	}
	elements := strings.Split(file, "/")
	elements = elements[max(0, len(elements)-1-strings.Count(pattern, "/")):]
	ok, _ := path.Match(pattern, path.Join(elements...)) // goFileName admits no bad pattern
	return ok
}
