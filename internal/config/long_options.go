package config

import (
	"fmt"
	"strings"

	"pen/internal/base/textfmt"
)

// long parses a long option, given without its dashes. --foo-bar stands for the line `foo_bar`, and
// both --foo-bar=V and --foo-bar V for `foo_bar V`.
func (a *arguments) long(arg string) {
	name, value, given := strings.Cut(arg, "=")
	if a.parseProgramOption(name, value, given) {
		return
	}
	word, no := strings.ReplaceAll(name, "-", "_"), false
	if w, cut := strings.CutPrefix(word, "no_"); cut && lookup(w, InArgs) != nil {
		word, no = w, true
	}
	k := lookup(word, InArgs)
	if k == nil || k.Contexts&InArgs == 0 || (no && !k.Negatable) {
		a.usageError("", fmt.Sprintf("unknown option --%s", name))
		if hint := nearest(word, newParser(InArgs).names(no)); hint != "" {
			a.errs[len(a.errs)-1].Hint = "--" + strings.ReplaceAll(hint, "_", "-")
		}
		return
	}
	args := k.Args
	if no {
		args = k.NoArgs
	}
	if !given && len(args) > 0 && !args[0].Optional {
		if len(a.rest) == 0 {
			a.misuse = true
			a.fail("--"+name, "a value is missing", args[0].want())
			return
		}
		value, a.rest = a.rest[0], a.rest[1:]
	}
	a.strict("--"+name, word, no, value)
}

// parseProgramOption reads a long option that is no keyword, and reports whether name is one.
func (a *arguments) parseProgramOption(name, value string, given bool) bool {
	switch name {
	case "check":
		a.Check = true
	case "offline":
		a.Offline = true
	case "json":
		a.JSON = true
	case "help":
		a.Help = true
	case "version":
		a.Version = true
	case "genkey":
		a.Genkey = true
	case "init":
		a.Init = true
	case "release":
		a.Release = true
	case "import":
		value = a.optionValue(value, given)
		if value == "" || (value[0] == '-' && len(value) > 1) {
			a.usageError("--import", "a value is missing, expected a file of haproxy or keepalived")
		}
		a.Import = append(a.Import, value)
		return true
	case "output":
		a.Output = a.optionValue(value, given)
		if a.Output == "" || !printable(a.Output) {
			a.usageError("--output", "expected a directory without spaces in its name")
		}
		return true
	case "instance":
		a.setInstance(a.optionValue(value, given))
		return true
	case "takeover":
		value = a.optionValue(value, given)
		if !strings.HasPrefix(value, "/") {
			a.fail("--takeover", fmt.Sprintf("%q", value), "the path of the control socket of the running pen")
		}
		a.Takeover = value
		return true
	case "completion":
		value = a.optionValue(value, given)
		if _, err := Complete(value); err != nil {
			a.fail("--completion", fmt.Sprintf("%q", value), textfmt.Or(shells))
		}
		a.Completion = value
		return true
	default:
		return false
	}
	if given {
		a.usageError("--"+name, "takes no value")
	}
	return true
}

// optionValue returns the value that was given after "=", or else takes the next argument.
func (a *arguments) optionValue(value string, given bool) string {
	if !given && len(a.rest) > 0 {
		value, a.rest = a.rest[0], a.rest[1:]
	}
	return value
}

// strict parses a long option like a line of a file.
func (a *arguments) strict(option, word string, no bool, value string) {
	text := strings.TrimSpace(word + " " + value)
	if no {
		text = "no " + text
	}
	r := fileParser{parser: newParser(InArgs)}
	r.service, r.pos, r.warningsOnly = a.service, Pos{File: option}, true
	if !printableLine(value) {
		r.fail(0, fmt.Sprintf("%q has control characters", value), "", "")
	} else {
		r.parseLine(text, "")
	}
	a.service = r.service
	a.errs = append(a.errs, r.errs...)
	a.Warnings = append(a.Warnings, r.warnings...)
	a.addStatements(r.statements...)
}

// printableLine reports whether s is free of ASCII's control characters.
func printableLine(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f })
}
