package config

import (
	"go/ast"
	goparser "go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The code names keywords by strings, which the compiler does not check. So each string that looks like a keyword
// must be one, or a value in a keyword's declaration, or stand in otherWords. That finds a misspelt name, and the
// old name of a renamed keyword, also within a message if it has an underscore.
func TestNamesInTheCodeAreKeywords(t *testing.T) {
	const otherWords = "testdata/other_words.txt"
	text, err := os.ReadFile(otherWords)
	if err != nil {
		t.Fatal(err)
	}
	others := strings.Fields(regexp.MustCompile(`(?m)^#.*`).ReplaceAllString(string(text), ""))
	declared, found := declaredWords(), wordsInTheCode(t)
	for _, word := range slices.Sorted(maps.Keys(found)) {
		if !declared[word] && !slices.Contains(others, word) {
			t.Errorf("%v: %q is no keyword: correct it, or add it to %s", found[word], word, otherWords)
		}
	}
	for _, word := range others {
		if declared[word] || found[word] == nil {
			t.Errorf("%q is declared, or no longer in the code: remove it from %s", word, otherWords)
		}
	}
}

// declaredWords returns the keywords, and the words among which their arguments choose.
func declaredWords() map[string]bool {
	all := map[string]bool{}
	for name, rows := range byName {
		all[name] = true
		for _, k := range rows {
			for _, a := range slices.Concat(k.Args, k.NoArgs) {
				for _, choice := range a.Among {
					all[choice] = true
				}
			}
		}
	}
	return all
}

// likeKeyword matches a string that is one word, and each word with an underscore in a longer one.
var likeKeyword = regexp.MustCompile(`^([a-z]{3,}) ?$|(?:^|[^\w$/.%-])([a-z]+(?:_[a-z0-9]+)+)`)

// wordsInTheCode returns where the program has strings that look like keywords. It reads all of the three packages
// that deal in keywords, and elsewhere the declarations that use the name Keyword.
func wordsInTheCode(t *testing.T) map[string][]token.Position {
	t.Helper()
	found, files := map[string][]token.Position{}, token.NewFileSet()
	for _, path := range sourceFiles(t) {
		file, err := goparser.ParseFile(files, path, nil, goparser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		isAboutKeywords := slices.Contains([]string{"config", "checks", "preflight"}, file.Name.Name)
		for _, d := range file.Decls {
			if !isAboutKeywords && !usesKeyword(d) {
				continue
			}
			for _, literal := range stringsIn(d) {
				text, _ := strconv.Unquote(literal.Value) // it was parsed
				for _, m := range likeKeyword.FindAllStringSubmatch(text, -1) {
					found[m[1]+m[2]] = append(found[m[1]+m[2]], files.Position(literal.Pos()))
				}
			}
		}
	}
	return found
}

// sourceFiles returns the program's files that can import config, without those that list other programs' keywords.
func sourceFiles(t *testing.T) (all []string) {
	t.Helper()
	for _, root := range []string{"../../cmd", "../../internal"} {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case slices.Contains([]string{"importer", "fixture", "testdata"}, entry.Name()):
				return filepath.SkipDir
			case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && entry.Name() != "foreign_words.go":
				all = append(all, path)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func usesKeyword(d ast.Decl) bool {
	for n := range ast.Preorder(d) {
		if name, ok := n.(*ast.Ident); ok && name.Name == "Keyword" {
			return true
		}
	}
	return false
}

// stringsIn returns the string literals of a declaration, without import paths and the tags of fields.
func stringsIn(d ast.Decl) (all []*ast.BasicLit) {
	ast.Inspect(d, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec, *ast.Field:
			return false
		case *ast.BasicLit:
			if n.Kind == token.STRING {
				all = append(all, n)
			}
		}
		return true
	})
	return all
}
