package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"io"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// This file finds the files on which a result of .ci/release depends. In doubt it names too many.
// Its functions work in the root of the checkout, and name only files that git tracks.

// printSources prints the files from which the packages are built.
func printSources(out io.Writer, packages []string) error {
	built, err := compiledFiles(packages...)
	if err != nil {
		return err
	}
	tracked, err := trackedFiles()
	if err != nil {
		return err
	}
	return printFiles(out, tracked, func(file string) bool { return built[file] })
}

// printInputs prints the files on which the tests in dirs that use name depend: their source with
// all that it imports, their packages' data and scripts, and what their path literals lead to.
func printInputs(out io.Writer, name string, dirs []string) error {
	built, err := compiledFiles(append([]string{"-test"}, dirs...)...)
	if err != nil {
		return err
	}
	tracked, err := trackedFiles()
	if err != nil {
		return err
	}
	own := map[string]bool{}
	var read []string
	for _, dir := range dirs {
		users, err := readUsers(dir)
		if err != nil {
			return err
		}
		own[path.Clean(dir)] = true
		for _, literal := range users.pathsOf(users.tests(name)) {
			read = append(read, path.Join(dir, fixedPart(literal)))
		}
	}
	packages := packageDirs(tracked)
	return printFiles(out, tracked, func(file string) bool {
		return built[file] ||
			(isData(file) && own[packageOf(file, packages)]) ||
			slices.ContainsFunc(read, func(p string) bool { return p == "." || p == file || strings.HasPrefix(file, p+"/") })
	})
}

func printFiles(out io.Writer, files []string, wanted func(string) bool) error {
	for _, file := range files {
		if !wanted(file) {
			continue
		}
		if _, err := fmt.Fprintln(out, file); err != nil {
			return err
		}
	}
	return nil
}

func trackedFiles() ([]string, error) {
	list, err := git("ls-files", "-z")
	return strings.FieldsFunc(list, func(r rune) bool { return r == 0 }), err
}

// compiledFiles returns the source and the embedded files of packages and their imports, for this
// system and the tags in GOFLAGS. The arguments are those of go list.
func compiledFiles(args ...string) (map[string]bool, error) {
	format := ""
	for _, field := range []string{"GoFiles", "CgoFiles", "CFiles", "HFiles", "SFiles", "SysoFiles", "EmbedFiles"} {
		format += "{{range ." + field + "}}{{$.Dir}}/{{.}}\n{{end}}"
	}
	list, err := output(exec.Command("go", append([]string{"list", "-deps", "-f", format}, args...)...))
	if err != nil {
		return nil, err
	}
	root, err := filepath.Abs(".")
	if err != nil {
		return nil, err
	}
	files := map[string]bool{}
	for line := range strings.Lines(list) {
		if file, err := filepath.Rel(root, strings.TrimSpace(line)); err == nil {
			files[filepath.ToSlash(file)] = true
		}
	}
	return files, nil
}

func inTestdata(file string) bool { return strings.Contains("/"+file, "/testdata/") }

// isData reports whether a file of a package is neither its source nor a document.
func isData(file string) bool {
	return inTestdata(file) || (path.Ext(file) != ".go" && path.Ext(file) != ".md")
}

func packageDirs(files []string) map[string]bool {
	dirs := map[string]bool{".": true}
	for _, file := range files {
		if path.Ext(file) == ".go" && !inTestdata(file) {
			dirs[path.Dir(file)] = true
		}
	}
	return dirs
}

// packageOf returns the nearest of the directories above a file.
func packageOf(file string, dirs map[string]bool) string {
	dir := path.Dir(file)
	for !dirs[dir] {
		dir = path.Dir(dir)
	}
	return dir
}

// fixedPart returns the directory in which a glob pattern or a format begins to vary, or else p.
func fixedPart(p string) string {
	if i := strings.IndexAny(p, "*?[%"); i >= 0 {
		return path.Dir(p[:i] + "x")
	}
	return p
}

// pathPrefix marks the names in usersByName that are paths. No identifier begins with it.
const pathPrefix = "/"

// pathsOf returns the path literals that the tests may use: all but those of other tests alone.
func (u usersByName) pathsOf(tests []string) (paths []string) {
	serves := func(name string) bool { return name == "TestMain" || name == "init" || slices.Contains(tests, name) }
	for name := range u {
		literal, isPath := strings.CutPrefix(name, pathPrefix)
		if isPath && (len(u.tests(name)) == 0 || slices.ContainsFunc(u.reach(name), serves)) {
			paths = append(paths, literal)
		}
	}
	return paths
}

// pathIn returns the path that an expression begins with, if it names a document or leads out of its
// directory. The expression is a string literal, or a call of Join with several.
func pathIn(node ast.Node) (string, bool) {
	parts := []ast.Node{node}
	if call, ok := node.(*ast.CallExpr); ok {
		if function, ok := call.Fun.(*ast.SelectorExpr); ok && function.Sel.Name == "Join" {
			parts = nil
			for _, arg := range call.Args {
				parts = append(parts, arg)
			}
		}
	}
	var texts []string
	for _, part := range parts {
		literal, ok := part.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			break
		}
		text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
		texts = append(texts, text)
	}
	p := strings.Join(texts, "/")
	return p, strings.HasPrefix(p, "../") || path.Ext(p) == ".md"
}
