package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

// printChanged prints a line "DIR PATTERN" for each package with tests that differ from those of
// the commit base, themselves or in a declaration of a test file that they use.
func printChanged(out io.Writer, base string) error {
	modified, err := git("diff", "--name-only", "--diff-filter=d", base, "--", "*_test.go")
	if err != nil {
		return err
	}
	untracked, err := git("ls-files", "--others", "--exclude-standard", "--", "*_test.go")
	if err != nil {
		return err
	}
	changed := map[string][]string{} // by directory
	for file := range strings.FieldsSeq(modified + untracked) {
		now, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		before, _ := git("show", base+":"+file) // empty for a new file
		names, err := changedDeclarations(before, string(now))
		if err != nil {
			return fmt.Errorf("%s:%w", file, err)
		}
		changed[path.Dir(file)] = append(changed[path.Dir(file)], names...)
	}
	for _, dir := range slices.Sorted(maps.Keys(changed)) {
		users, err := readUsers(dir)
		if err != nil {
			return err
		}
		if tests := users.tests(changed[dir]...); len(tests) > 0 {
			fmt.Fprintf(out, "./%s %s\n", dir, pattern(tests))
		}
	}
	return nil
}

func git(args ...string) (string, error) { return output(exec.Command("git", args...)) }

// output runs a subcommand of git or go. Its error has what that printed.
func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %s", cmd.Args[0], cmd.Args[1], strings.TrimSpace(string(exit.Stderr)))
	}
	return string(out), err
}

// changedDeclarations returns the names of the declarations in now whose text is not in before.
func changedDeclarations(before, now string) (names []string, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", now, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	eachDeclaration(file, func(name string, code ast.Node) {
		// With the next byte, so that "n = 1" is not found in "n = 10".
		from, to := int(code.Pos()-file.FileStart), int(code.End()-file.FileStart)+1
		if !strings.Contains(before, now[from:min(to, len(now))]) {
			names = append(names, name)
		}
	})
	return names, nil
}
