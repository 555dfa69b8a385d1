package program

import (
	"path/filepath"
	"regexp"
	"strings"
)

// A launcher runs its first operand. The patterns match whole arguments before that.
type launcher struct {
	name   *regexp.Regexp
	valued *regexp.Regexp // options that take the next argument
	inline *regexp.Regexp // options after which the operand is code, not a file
}

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

var (
	launchers = []launcher{
		{whole(`(a|ba|da|k|z)?sh`), whole(`[-+][a-z]*[oO]`), whole(`-[a-z]*c[a-z]*`)},
		{whole(`python[\d.]*`), whole(`-[WX]`), whole(`-[BEIOSsu]*[cm].*`)},
		{whole(`(perl|ruby|node)[\d.]*`), whole(`-[Ir]`), whole(`-[a-z]*[eE]`)},
		{whole(`php[\d.]*`), whole(`-[cd]`), whole(`-r`)},
		{whole(`env|sudo|nice|nohup`), whole(`-[Cgu]|--(chdir|group|unset|user)`), whole(`-S`)},
		{whole(`timeout`), whole(`-s|--signal`), whole(``)},
	}
	setting     = whole(`[-+].*|\w+=.*|[\d.]+[smhd]?`)
	leadingFile = regexp.MustCompile(`^(/[\w./+-]*\w)([\s;|&<>]|$)`)
)

// Files returns the absolute paths of what a command runs, outermost first: its program, and what
// common interpreters and wrappers run in turn, such as FILE in `env bash FILE`. others names what
// it runs without such a path.
func Files(argv []string) (files, others []string) {
	for len(argv) > 0 {
		name := argv[0]
		if strings.HasPrefix(name, "/") {
			files = append(files, name)
		} else {
			others = append(others, name)
		}
		var inline string
		if argv, inline = operands(argv); inline != "" {
			if m := leadingFile.FindStringSubmatch(strings.Join(argv, " ")); m != nil && strings.HasSuffix(name, "sh") {
				files = append(files, m[1])
			}
			return files, append(others, "the code after "+filepath.Base(name)+" "+inline)
		}
	}
	return files, others
}

// operands returns what follows a launcher's settings, and the option that makes it code, if any.
// It returns nothing for another program.
func operands(argv []string) (rest []string, inline string) {
	for _, l := range launchers {
		if !l.name.MatchString(filepath.Base(argv[0])) {
			continue
		}
		for rest = argv[1:]; len(rest) > 0 && setting.MatchString(rest[0]); rest = rest[1:] {
			if l.inline.MatchString(rest[0]) {
				inline = rest[0]
			} else if l.valued.MatchString(rest[0]) && len(rest) > 1 {
				rest = rest[1:]
			}
		}
	}
	return rest, inline
}
