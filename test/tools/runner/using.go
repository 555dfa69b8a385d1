package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// testsUsing returns the sorted names of the tests that mention name, directly or through other
// declarations in the test files of their directory. It compares names and not types, so it may
// return too many.
func testsUsing(name string, dirs []string) ([]string, error) {
	var tests []string
	for _, dir := range dirs {
		users, err := readUsers(dir)
		if err != nil {
			return nil, err
		}
		tests = append(tests, users.tests(name)...)
	}
	slices.Sort(tests)
	return slices.Compact(tests), nil
}

// usersByName has, for each name, the top-level declarations that mention it. The name of a method
// begins with a dot, and a path in a string literal with pathPrefix.
type usersByName map[string][]string

func readUsers(dir string) (usersByName, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	users := usersByName{}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, entry.Name()), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		eachDeclaration(file, users.add)
	}
	return users, nil
}

// tests returns the tests that are among the names, or lead to one of them.
func (u usersByName) tests(names ...string) (tests []string) {
	for _, name := range u.reach(names...) {
		if strings.HasPrefix(name, "Test") && name != "TestMain" || strings.HasPrefix(name, "Fuzz") {
			tests = append(tests, name)
		}
	}
	return tests
}

// reach returns the names, and the declarations that lead to one of them.
func (u usersByName) reach(names ...string) []string {
	reached := slices.Clone(names)
	for i := 0; i < len(reached); i++ {
		for _, user := range u[reached[i]] {
			if !slices.Contains(reached, user) {
				reached = append(reached, user)
			}
		}
	}
	return reached
}

// eachDeclaration visits the functions, methods, variables and constants of a file.
func eachDeclaration(file *ast.File, visit func(name string, code ast.Node)) {
	ast.Inspect(file, func(node ast.Node) (descend bool) {
		switch n := node.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil {
				visit("."+n.Name.Name, n.Body)
			} else {
				visit(n.Name.Name, n)
			}
		case *ast.ValueSpec:
			for _, name := range n.Names {
				visit(name.Name, n)
			}
		default:
			return true
		}
		return false
	})
}

func (u usersByName) add(user string, code ast.Node) {
	mention := func(name string) { u[name] = append(u[name], user) }
	ast.Inspect(code, func(node ast.Node) bool {
		if p, ok := pathIn(node); ok {
			mention(pathPrefix + p)
		}
		switch n := node.(type) {
		case *ast.Ident:
			mention(n.Name)
		case *ast.SelectorExpr:
			mention("." + n.Sel.Name)
			if x, ok := n.X.(*ast.Ident); ok {
				mention(x.Name + "." + n.Sel.Name)
			}
			u.add(user, n.X)
			return false
		}
		return true
	})
}
