package config

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/state"
)

// Kind says how a keyword is executed.
type Kind uint8

// The kinds.
const (
	KindRead        Kind = iota // answered or done by a handler of the daemon, or by Statement.Reply alone
	KindLocal                   // a setting of this process: Statement.Set
	KindReplicated              // a change of the replicated state: Statement.Ops
	KindUnavailable             // an unsupported feature; only turning it off is accepted
	KindIgnored                 // accepted for the sake of old files, without effect
)

// String names the kind as the manual does.
func (k Kind) String() string {
	return [...]string{"read", "local", "replicated", "unavailable", "ignored"}[k]
}

// Context is a set of places where a keyword is allowed.
type Context uint8

// The contexts.
const (
	InFile     Context = 1 << iota // lines of a configuration file
	InControl                      // the control port
	InArgs                         // long options and -O
	AnyContext = InFile | InControl | InArgs
)

// Arg describes one argument of a word.
type Arg struct {
	Name     string // as usage shows it: "SECONDS"
	Type     Type
	Min, Max int      // of TypeInt
	Auto     bool     // of TypeInt: the word auto stands for 0
	Among    []string // of TypeEnum
	Optional bool
	filler   bool // a literal word, Name, which the parser inserts if the line omits it
	list     bool // all words that are left, which may continue on further lines of a file
	public   bool // free text that anybody may see, see Public
}

// Type is what an argument may be.
type Type uint8

// The types.
const (
	TypeText    Type = iota // anything without blanks
	TypeInt                 // a decimal number from Min to Max
	TypeList                // an access list: a number from Min to 9, or a name
	TypeSlot                // a server: a number from Min to Max, or a name
	TypeEnum                // one of Among
	TypePath                // a file name
	TypeListen              // [HOST:]PORT or the path of a Unix socket
	TypePort                // [HOST:]PORT
	TypeServer              // HOST[:PORT[:SOFT[:HARD[:WEIGHT[:PRIO]]]]]
	TypeHost                // a name or a literal address
	TypeService             // the name of a service
	TypeKeyword             // a word of this language
	TypePairs               // KEY VALUE ... of `server`
	TypeEntry               // permit|deny WHO of `acl`
	TypeCluster             // the name of a cluster
	TypePeers               // ADDR[:PORT][:witness][:prio=N], one or more
	TypePeer                // ADDR[:PORT]
	TypeVIP                 // ADDR/LEN [dev LINK] [label NAME]
	TypePreempt             // never or seconds
	TypeSeconds             // seconds with a fraction, from Min to Max milliseconds
	TypeCheck               // a health check: all words that are left
	TypeWords               // all words that are left, which the keyword checks
)

// Keyword is one row of the table, with all that is known about the keyword. It is shared: do not change it.
type Keyword struct {
	Name        string
	Args        []Arg
	Kind        Kind
	Negatable   bool  // has a form `no NAME`
	NoArgs      []Arg // arguments of that form
	BareAllowed bool  // valid without arguments, even in strict parsing
	PerService  bool  // is about one service
	Contexts    Context
	StartOnly   bool   // has an effect only when the process starts
	Reloaded    bool   // with StartOnly: also applied at a reload
	NotOriginal bool   // unknown to the original pen: always parsed strictly
	subjectArgs int    // number of arguments in the query form
	Repeatable  bool   // statements accumulate instead of replacing each other
	Help        string // one line, lower case, no period

	Traits

	ops      func(s *Statement, e *environment) ([]state.Op, error)
	set      func(s *Statement, l *Local)
	reply    func(s *Statement, v *state.View, l *Local) string
	check    func(s *Statement) *Error                    // strict parsing: validates well-formed arguments
	warn     func(s *Statement) (what, want, hint string) // strict parsing: a probable mistake, see addWarning
	reject   func(s *Statement) *Reply                    // lenient parsing; nil: accepted
	reason   string                                       // unavailable: what is missing
	noEffect func(*Statement) string                      // why the statement has no effect; empty: it has one

	// public declares which arguments anybody may see, where that depends on their words. It returns a word
	// for each, see publicWords, and gets at least one. The words may be invalid. nil: Arg.public decides.
	public func(words []string, isNegated bool) []string

	isCommand bool // listed in penctl(1) instead of pen.conf(5)
	isRetired bool // see retiredKeywords
	fileOnly  bool // refused on the command line, so help names no option

	namesPassword bool // see passwordFileKeyword
}

// Keywords returns all keywords, sorted by name.
func Keywords() []*Keyword { return slices.Clone(table) }

// Lookup returns the keyword with the given name, or nil. If the name has one meaning on the control
// port and another elsewhere, it returns the control port's keyword.
func Lookup(name string) *Keyword { return lookup(name, InControl) }

// KeywordOf returns the keyword that sets an option, or nil if this version has no such option.
func KeywordOf(o state.Option) *Keyword { return lookup(keywordOf(o.String()), InFile) }

// lookup returns the keyword of that name that is allowed in the context, else one that is allowed
// elsewhere, else nil.
func lookup(name string, context Context) *Keyword {
	rows := byName[name]
	if i := slices.IndexFunc(rows, func(k *Keyword) bool { return k.Contexts&context != 0 }); i >= 0 {
		return rows[i]
	}
	if len(rows) == 0 {
		return nil
	}
	return rows[0]
}

// misplaced is the error message for a keyword used in the wrong context.
func (k *Keyword) misplaced() string {
	if k.Contexts == InFile {
		return k.Name + " is only for files"
	}
	return k.Name + " is only for the control port"
}

// Unhandled lists the keywords that need a handler in the daemon and for which has returns false.
func Unhandled(has func(name string) bool) []string {
	var missing []string
	for _, k := range table {
		if k.NeedsHandler() && !has(k.Name) {
			missing = append(missing, k.Name)
		}
	}
	return missing
}

// NeedsHandler reports whether the keyword is a control command that the daemon must handle,
// because none of Ops, Set and Reply does.
func (k *Keyword) NeedsHandler() bool {
	return k.Kind == KindRead && k.reply == nil && k.Contexts&InControl != 0
}

// Usage is the word with its arguments: "hash [compat]".
func (k *Keyword) Usage() string { return k.Name + usageOf(k.Args) }

// NoUsage is the usage of the word's `no` form, or nothing.
func (k *Keyword) NoUsage() string {
	if !k.Negatable {
		return ""
	}
	return "no " + k.Name + usageOf(k.NoArgs)
}

func usageOf(args []Arg) string {
	text := ""
	for _, a := range args {
		if a.Optional {
			text += " [" + a.usage() + "]"
		} else {
			text += " " + a.usage()
		}
	}
	return text
}

func (a Arg) usage() string {
	switch a.Type {
	case TypeInt:
		if a.Auto {
			return a.Name + "|" + auto
		}
	case TypeEnum:
		return strings.Join(a.Among, "|")
	case TypePairs:
		return "KEY VALUE ..."
	case TypeEntry:
		return "permit|deny ADDRESS[/LENGTH]|ADDRESS MASK|country XX|all"
	case TypePeers:
		return peerForm + " ..."
	case TypeVIP:
		return vipForm
	case TypeCheck:
		return strings.Join(checkNames(), "|") + " ..."
	}
	return a.Name
}

// want says what the argument may be, for messages.
func (a Arg) want() string {
	switch a.Type {
	case TypeInt:
		switch {
		case a.Auto:
			return fmt.Sprintf("a number from %d to %d, or %s", a.Min, a.Max, auto)
		case a.Min == minInt && a.Max == maxInt:
			return "a number"
		case a.Max == maxInt:
			return fmt.Sprintf("a number, %d or more", a.Min)
		}
		return fmt.Sprintf("a number from %d to %d", a.Min, a.Max)
	case TypeList:
		return fmt.Sprintf("a number from %d to %d, or a name of letters, digits, '-', '_' and '.' that begins with a letter", a.Min, state.ACLs-1)
	case TypeSlot:
		return fmt.Sprintf("a number from %d to %d, or the name of a server", a.Min, a.Max)
	case TypeEnum:
		return textfmt.Or(a.Among)
	case TypePath:
		return "a file name"
	case TypeListen:
		return "[HOST:]PORT or a path"
	case TypePort:
		return "[HOST:]PORT"
	case TypeServer:
		return "HOST[:PORT[:SOFT[:HARD[:WEIGHT[:PRIO]]]]]"
	case TypeHost:
		return "a name or an address"
	case TypeService:
		return "a name of letters, digits, '-', '_' and '.'"
	case TypeKeyword:
		return "a keyword"
	case TypePairs:
		return "KEY VALUE ... with " + textfmt.Or(serverKeys)
	case TypeEntry:
		return "permit or deny"
	case TypeCluster:
		return fmt.Sprintf("1 to %d letters, digits, '-', '_' and '.'", maxClusterName)
	case TypePeers:
		return peerForm
	case TypeVIP:
		return vipForm
	case TypePreempt:
		return "never or seconds, 1 or more"
	case TypeSeconds:
		return a.wantSeconds()
	case TypeCheck:
		return textfmt.Or(checkNames())
	}
	return a.Name
}
