package config

import (
	"fmt"
	"runtime"
	"strings"

	"pen/state"
)

// CommandLine is what the arguments of the program ask for.
type CommandLine struct {
	Statements []Statement  // of the options, in their order
	Listen     string       // the first positional word, unless an option gives the listener
	Servers    []ServerSpec // the other positional words
	Local      Local        // has only File, from -F; the rest comes by the statements
	Notices    []string     // lines for standard error
	Warnings   Errors       // what hardly means what it says; for a start that is no error
	Check      bool
	JSON       bool
	Help       bool
	Version    bool
	Genkey     bool          // print a new cluster key
	Init       bool          // write the first configuration file
	Release    bool          // take away what a killed process has left
	Takeover   string        // the control socket of the process whose place this one takes
	Completion string        // a shell
	Import     []string      // files of haproxy and keepalived to translate
	Install    *Installation // of a service of Windows; nil: none is asked for

	positional []Statement
}

// arguments works the command line off from left to right.
type arguments struct {
	*CommandLine
	rest    []string
	words   []string // positional
	service string
	debug   int
	errs    Errors
	misuse  bool // one of errs is about the options themselves

	windows     bool
	before      string   // the letters in front of the option that is carried out, in its word
	installSeen bool     // the word that is read asked for an installation
	stored      []string // the words that did not
}

// UsageError is a command line that is no command line of pen. Mistakes in words
// alone are Errors.
type UsageError struct{ Errors }

// ParseArgs reads the arguments of the program, without its name. Options may
// stand before and after the positional words. The error has every mistake: a
// *UsageError, or Errors when only the words of long options are wrong. Addresses
// that are wrong are found later, by Planner.Plan.
func ParseArgs(args []string) (*CommandLine, error) {
	return parseArgs(args, runtime.GOOS == "windows")
}

func parseArgs(args []string, windows bool) (*CommandLine, error) {
	a := arguments{CommandLine: &CommandLine{}, rest: args, service: state.DefaultService, windows: windows}
	for len(a.rest) > 0 {
		left, before := a.rest, len(a.Statements)
		a.next()
		used := left[:len(left)-len(a.rest)]
		for i := range a.Statements[before:] {
			if s := &a.Statements[before+i]; s.typedOption == "" {
				s.typedOption = quoteOption(strings.Join(used, " "))
			}
		}
		a.keepServiceArgs(used)
	}
	a.imports()
	a.positionals()
	a.installation()
	if a.JSON && !a.Check {
		a.usageError("--json", "is only for --check")
	}
	if a.Genkey && len(a.words) > 0 { // who gives a file here must not see the key on his screen
		a.usageError("--genkey", fmt.Sprintf("takes no word; it prints the key: pen --genkey > %s", a.words[0]))
	}
	if a.misuse {
		return nil, &UsageError{a.errs}
	}
	return a.CommandLine, a.errs.orNil()
}

// next reads a word, and the value that belongs to it.
func (a *arguments) next() {
	arg := a.rest[0]
	a.rest = a.rest[1:]
	switch {
	case arg == "--":
		a.words = append(a.words, a.rest...)
		a.rest = nil
	case strings.HasPrefix(arg, "--"):
		a.long(arg[2:])
	case len(arg) > 1 && arg[0] == '-':
		a.shortOptions(arg[1:])
	default:
		a.words = append(a.words, arg)
	}
}

// usageError is a mistake after which the usage text helps.
func (a *arguments) usageError(option, what string) {
	a.misuse = true
	a.fail(option, what, "")
}

// imports takes the positional words of --import, which are files.
func (a *arguments) imports() {
	if a.Import == nil {
		return
	}
	a.Import, a.words = append(a.Import, a.words...), nil
	switch {
	case len(a.Import) > 2:
		a.usageError("--import", "takes one file or two: haproxy.cfg keepalived.conf")
	case len(a.Statements) > 0 || a.Local.File != "" || a.Check:
		a.usageError("--import", "takes no other option; it writes the file to standard output: pen --import haproxy.cfg > pen.conf")
	}
}

// addWarning notes what hardly means what it says about the option that is carried out.
func (a *arguments) addWarning(what, want, hint string) {
	a.Warnings = append(a.Warnings, &Error{What: what, Want: want, Hint: hint})
}

func (a *arguments) fail(option, what, want string) {
	a.errs = append(a.errs, &Error{What: strings.TrimPrefix(option+": "+what, ": "), Want: want})
}

// positionals are the listen address and the servers of the default service. An
// option that gives the listener leaves all of them for servers.
func (a *arguments) positionals() {
	words := a.words
	if len(words) > 0 && !a.listens() {
		a.Listen = words[0]
		a.positional = append(a.positional, a.newStatement("listen", false, Value{Text: words[0]}))
		words = words[1:]
	}
	for i, w := range words {
		spec, err := ParseServer(w)
		a.Servers = append(a.Servers, spec)
		if err == nil {
			a.checkServer("command line", w)
		}
		s := a.newStatement("server", false, Value{Text: fmt.Sprint(i), Int: i})
		s.Text, s.spec, s.bad = w, &spec, err
		a.positional = append(a.positional, s)
	}
}

// checkServer warns of a server whose fields are not what they should be.
func (a *arguments) checkServer(from, text string) {
	spec, err := parseServerStrictly(text)
	e := &Error{Pos: Pos{File: from}}
	if err != nil {
		loose, _ := ParseServer(text)
		e.What = fmt.Sprintf("%v; it counts as %s", err, loose)
	} else {
		e.What, e.Hint = addressWarning(spec.Host)
	}
	if e.What != "" {
		a.Warnings = append(a.Warnings, e)
	}
}

// listens reports whether an option gives the listener of the default service.
func (a *arguments) listens() bool {
	for _, s := range a.Statements {
		if s.Keyword.Name == "listen" && s.Service == state.DefaultService && len(s.Args) > 0 {
			return true
		}
	}
	return false
}

// newStatement is a statement that no text has.
func (a *arguments) newStatement(word string, no bool, args ...Value) Statement {
	s := Statement{
		Pos: Pos{File: "command line"}, Service: state.DefaultService, Keyword: lookup(word, InArgs), No: no, Args: args, context: InArgs, quiet: true,
	}
	s.Text = s.what()
	for _, v := range args {
		s.Text += " " + v.Text
	}
	return s
}

// add is what most short options do. It is about the service that the options
// before it have named.
func (a *arguments) add(word string, args ...Value) {
	s := a.newStatement(word, false, args...)
	s.Service = a.service
	a.Statements = append(a.Statements, s)
}

// long reads --foo-bar, --foo-bar=V and --foo-bar V, which are the words
// foo_bar and foo_bar V.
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
		if !given && len(a.rest) > 0 {
			value, a.rest = a.rest[0], a.rest[1:]
		}
		if value == "" || value[0] == '-' && len(value) > 1 {
			a.usageError("--import", "a value is missing, expected a file of haproxy or keepalived")
		}
		a.Import = append(a.Import, value)
		return true
	case "takeover":
		if !given && len(a.rest) > 0 {
			value, a.rest = a.rest[0], a.rest[1:]
		}
		if !strings.HasPrefix(value, "/") {
			a.fail("--takeover", fmt.Sprintf("%q", value), "the path of the control socket of the running pen")
		}
		a.Takeover = value
		return true
	case "completion":
		if !given && len(a.rest) > 0 {
			value, a.rest = a.rest[0], a.rest[1:]
		}
		if _, err := Complete(value); err != nil {
			a.fail("--completion", fmt.Sprintf("%q", value), oneOf(shells))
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

// strict reads a word as in a file.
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

// addStatements adds statements, and follows what later options build upon.
func (a *arguments) addStatements(statements ...Statement) {
	for _, s := range statements {
		if s.Keyword.Name == "debug" && len(s.Args) > 0 {
			a.debug = s.Args[0].Int
		}
		a.Statements = append(a.Statements, s)
	}
}

// command is -O: a line as on the control port. A mistake is told and does not
// stop the program from starting, but what this version can not do does.
func (a *arguments) command(text string) {
	s, reply := parseLenient(text, InArgs, a.service)
	switch {
	case reply != nil && reply.missing:
		a.fail("", reply.Log, "")
	case reply != nil && reply.Text != "":
		a.Statements = append(a.Statements, refusal(text, reply.Text))
	case reply != nil && reply.Log != "":
		a.Notices = append(a.Notices, escapeControl(reply.Log))
	case reply != nil:
	case s.Keyword.Name == "include":
		f := fileParser{parser: newParser(InFile)}
		f.warningsOnly = true
		f.open(s.Args[0].Text, Pos{File: s.Args[0].Text})
		a.errs = append(a.errs, f.errs...)
		a.Warnings = append(a.Warnings, f.warnings...)
		a.addStatements(f.statements...)
	case s.Keyword.NeedsHandler():
		a.Notices = append(a.Notices, s.Keyword.misplaced())
	default:
		if s.Keyword.Name == "service" && !s.No {
			a.service = s.Args[0].Text
		}
		s.Pos = Pos{File: "-O"}
		a.addStatements(*s)
		a.checkCommand(text, s)
	}
}

// checkCommand warns of what the control port would refuse.
func (a *arguments) checkCommand(text string, s *Statement) {
	if !s.No && s.Keyword.reply != nil && len(s.Args) == s.Keyword.subjectArgs {
		return // a question
	}
	_, words := commandWords(text)
	if _, reply := parseNotOriginal(text, words, InArgs, s.Service); reply != nil {
		a.Warnings = append(a.Warnings, &Error{Pos: s.Pos, What: strings.TrimPrefix(reply.Log, errorMark)})
	}
}

// refusal stands for a command of -O that does nothing but answer.
func refusal(text, answer string) Statement {
	return Statement{
		Pos: Pos{File: "-O"}, Service: state.DefaultService, Text: text, context: InArgs,
		Keyword: &Keyword{Kind: KindIgnored, reply: func(*Statement, *state.View, *Local) string { return answer }},
	}
}
