package config

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

// CommandLine is what the arguments of the program ask for.
type CommandLine struct {
	Statements []Statement  // of the options, in their order
	Listen     string       // the first positional word, unless an option gives the listener
	Servers    []ServerSpec // the other positional words
	Local      Local        // only File and Instance are set; the other settings are in Statements
	Notices    []string     // lines for standard error
	Warnings   Errors       // probable mistakes; they do not prevent a start
	Check      bool
	Offline    bool // the check uses nothing of this machine
	JSON       bool
	Help       bool
	Version    bool
	Genkey     bool          // print a new cluster key
	Init       bool          // write the first configuration file
	Release    bool          // clean up after a killed process
	Takeover   string        // control socket of the process to take over from
	Completion string        // a shell
	Import     []string      // files of haproxy and keepalived to translate
	Output     string        // the directory into which the import writes; empty: standard output
	Install    *Installation // of a Windows service; nil: not requested

	positional []Statement
}

// arguments parses the command line from left to right.
type arguments struct {
	*CommandLine
	rest    []string
	words   []string // positional
	service string
	debug   int
	errs    Errors
	misuse  bool // one of errs is about the options themselves

	windows     bool
	before      string   // the letters that precede the current option in its argument
	installSeen bool     // the current argument is a Windows -i or -u
	stored      []string // all other arguments
}

// UsageError reports wrong use of the options themselves. If only the values of keywords are wrong,
// the error is Errors.
type UsageError struct{ Errors }

// ParseArgs parses the program's arguments, without its name. Options may come before and after
// positional arguments. The error lists every mistake: a *UsageError, or Errors if only the values
// of long options are wrong. Bad addresses are found later, by Planner.Plan.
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
	a.instancePaths()
	a.positionals()
	a.installation()
	if a.JSON && !a.Check && !a.Version {
		a.usageError("--json", "is only for --check and --version")
	}
	if a.Offline && !a.Check {
		a.usageError("--offline", "is only for --check")
	}
	if a.Genkey && len(a.words) > 0 { // the user expects a file: do not print the key
		a.usageError("--genkey", fmt.Sprintf("takes no arguments; it prints the key: pen --genkey > %s", a.words[0]))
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

// usageError records an error after which the usage text is printed.
func (a *arguments) usageError(option, what string) {
	a.misuse = true
	a.fail(option, what, "")
}

// imports takes the positional words of --import, which are files.
func (a *arguments) imports() {
	if a.Import == nil {
		if a.Output != "" {
			a.usageError("--output", "is only for --import")
		}
		return
	}
	a.Import = append(a.Import, a.words...)
	a.words = nil
	foreign := func(s Statement) bool { return s.Keyword.Name != "peers" && s.Keyword.Name != "stored_config" }
	switch {
	case len(a.Import) > 2:
		a.usageError("--import", "takes one file or two: haproxy.cfg keepalived.conf")
	case slices.ContainsFunc(a.Statements, foreign) || a.Local.File != "" || a.Local.Instance != "" || a.Check:
		a.usageError("--import", "takes no other option than --peers, --stored-config and --output; without the last it writes the file to standard output: pen --import haproxy.cfg > pen.conf")
	case a.Output == "" && slices.ContainsFunc(a.Statements, func(s Statement) bool { return s.Keyword.Name == "stored_config" && !s.No }):
		a.usageError("--import", "writes two files with --stored-config: name their directory with --output DIR")
	}
}

// addWarning records a probable mistake in the current option.
func (a *arguments) addWarning(what, want, hint string) {
	a.Warnings = append(a.Warnings, &Error{What: what, Want: want, Hint: hint})
}

func (a *arguments) fail(option, what, want string) {
	a.errs = append(a.errs, &Error{What: strings.TrimPrefix(option+": "+what, ": "), Want: want})
}

// positionals parses the listen address and the servers of the default service. If an option sets
// the listener, all positional arguments are servers.
func (a *arguments) positionals() {
	words := a.words
	if len(words) > 0 && !a.listens() {
		a.Listen = words[0]
		if a.Init { // --init writes a file, where an address may be in brackets
			a.Listen = withoutBrackets(a.Listen)
		}
		a.positional = append(a.positional, a.newStatement("listen", false, Value{Text: a.Listen}))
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

// checkServer warns about a server argument with malformed fields.
func (a *arguments) checkServer(from, text string) {
	spec, err := parseServerStrictly(text)
	e := &Error{File: from}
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

// newStatement builds the statement that a short option or positional argument stands for.
func (a *arguments) newStatement(word string, no bool, args ...Value) Statement {
	s := Statement{
		Pos: Pos{File: "command line"}, Service: state.DefaultService, Keyword: lookup(word, InArgs), No: no, Args: args, Context: InArgs, Quiet: true,
	}
	s.Text = s.what()
	for _, v := range args {
		s.Text += " " + v.Text
	}
	return s
}

// add appends a statement for the service selected by the preceding options. Most short options do
// only this.
func (a *arguments) add(word string, args ...Value) {
	s := a.newStatement(word, false, args...)
	s.Service = a.service
	a.Statements = append(a.Statements, s)
}

// addStatements appends statements and tracks the debug level, which a later -d increments.
func (a *arguments) addStatements(statements ...Statement) {
	for _, s := range statements {
		if s.Keyword.Name == "debug" && len(s.Args) > 0 {
			a.debug = s.Args[0].Int
		}
		a.Statements = append(a.Statements, s)
	}
}

// command handles -O, a line in control port syntax. An error is reported but does not prevent the
// start, unless the line asks for an unsupported feature.
func (a *arguments) command(text string) {
	s, reply := parseLenient(text, InArgs, a.service)
	switch {
	case reply != nil && reply.missing:
		a.fail("", reply.Log, "")
	case reply != nil && reply.Text != "":
		a.Statements = append(a.Statements, refusal(text, reply.Text))
	case reply != nil && reply.Log != "":
		a.Notices = append(a.Notices, textfmt.EscapeControls(reply.Log))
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

// checkCommand warns about a -O command that strict parsing would refuse, or read as another value.
func (a *arguments) checkCommand(text string, s *Statement) {
	if !s.No && s.Keyword.reply != nil && len(s.Args) == s.Keyword.subjectArgs {
		return // a query
	}
	_, words := commandWords(text)
	strict, reply := parseNotOriginal(text, words, InArgs, s.Service)
	if reply != nil {
		a.Warnings = append(a.Warnings, &Error{Pos: s.Pos, What: strings.TrimPrefix(reply.Log, errorMark)})
		return
	}
	for i, v := range s.Args[:min(len(s.Args), len(strict.Args))] {
		if meant := strict.Args[i].Int; meant != v.Int && durationWithUnit(v.Text) > 0 { // the original ignores the unit
			a.Warnings = append(a.Warnings, &Error{
				Pos:  s.Pos,
				What: fmt.Sprintf("%q counts as %d", v.Text, v.Int),
				Hint: fmt.Sprint(meant),
			})
		}
	}
}

// refusal returns a statement for a rejected -O command; it only prints the reply. A service's output
// is its log, so the command's secrets are hidden.
func refusal(text, answer string) Statement {
	hide := SecretsOf(nil, text).Filter()
	return Statement{
		Pos: Pos{File: "-O"}, Service: state.DefaultService, Text: hide(text), Context: InArgs,
		Keyword: &Keyword{Kind: KindIgnored, reply: func(*Statement, *state.View, *Local) string { return hide(answer) }},
	}
}
