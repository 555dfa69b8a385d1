package config

import (
	"fmt"
	"slices"
	"strings"
	"unique"

	"pen/state"
)

// listArg is an access list, by number or by name.
var listArg = Arg{Name: "LIST", Type: TypeList}

// list is the access list that an argument names. What begins with a letter is a
// name; the original took it for list 0.
func (v Value) list() state.List {
	if isName(v.Text) {
		return state.List{Name: v.Text}
	}
	return state.Numbered(v.Int)
}

// IsName reports whether the argument is the name of an access list or of a server, and not its number.
func (v Value) IsName() bool { return isName(v.Text) }

// isName reports whether text begins as the name of an access list does, not as a number.
func isName(text string) bool {
	if text == "" {
		return false
	}
	c := text[0] | 0x20
	return 'a' <= c && c <= 'z'
}

// strictList parses an access list argument strictly. It returns the number (0 for a name) and
// whether the argument is valid.
func strictList(text string, least int) (int, bool) {
	if isName(text) {
		return 0, state.CheckListName(text) == nil
	}
	n, ok := strictInt(text)
	return n, ok && n >= least && n < state.ACLs
}

// listKeyword builds a keyword that selects an access list. One option stores a list number, the
// other a list name.
func listKeyword(number, name state.Option, help string) Keyword {
	return Keyword{
		Name: number.String(), Kind: KindReplicated, PerService: !number.Global(), Args: []Arg{listArg}, Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if len(s.Args) == 0 {
				return nil, nil
			}
			if l := s.Args[0].list(); l.Name != "" {
				return []state.Op{set(s, name, state.Text(l.Name))}, nil
			}
			return []state.Op{set(s, number, state.Int(s.Args[0].Int))}, nil
		},
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if l := textOf(s, v, name); l != "" {
				return line(l)
			}
			return lineInt(valueOf(s, v, number))
		},
		reject: func(s *Statement) *Reply {
			if len(s.Args) > 0 {
				return s.refuseList(s.Args[0])
			}
			return nil
		},
	}
}

// refuseList returns the error reply for an invalid list name, else nil.
func (s *Statement) refuseList(v Value) *Reply {
	if !isName(v.Text) {
		return nil
	}
	if err := state.CheckListName(v.Text); err != nil {
		return errorReply("%s: %v", s.Keyword.Name, err)
	}
	return nil
}

// AsksHits reports whether the statement is `acl LIST hits`, which asks for the match count of each
// entry.
func (s *Statement) AsksHits() bool {
	return s.Context == InControl && !s.No && s.Keyword.Name == "acl" && len(s.Args) == 2 && s.Args[1].Text == "hits"
}

// List is the access list that a statement is about.
func (s *Statement) List() state.List { return s.Args[0].list() }

func aclOps(s *Statement, e *environment) ([]state.Op, error) {
	list := s.Args[0].list()
	switch {
	case s.AsksHits():
		return nil, nil
	case s.RemovesEntry():
		return removeEntryOps(s, e.view)
	case s.No:
		return []state.Op{clearList(list)}, nil
	case len(s.Args) == 1:
		return nil, nil
	}
	ops, err := s.entryOps()
	if err != nil {
		return nil, &Refused{Err: err}
	}
	if s.Context == InControl && !IsClassicList(e.view, list) {
		ops = append(ops, s.keepEndOps(EntriesOf(e.view, list))...)
	}
	return append(ops, s.moreEntries...), nil
}

// keepEndOps returns the operations that move a list's final entries for whole families, such as those of
// `permit all`, behind the entry that a command has appended. That entry could otherwise never match. If it
// is itself for a whole family, it replaces its opposite.
func (s *Statement) keepEndOps(entries []state.ACLEntry) (ops []state.Op) {
	isFamily := func(e state.ACLEntry) bool { return e.Mask.IsUnspecified() }
	isNarrow := func(e state.ACLEntry) bool { return !isFamily(e) }
	first := slices.IndexFunc(entries, isFamily)
	if first < 0 || slices.ContainsFunc(entries[first:], isNarrow) {
		return nil
	}
	added, _ := parseEntries(s.ArgTexts(1)) // entryOps has checked them
	for _, e := range entries[first:] {
		opposes := func(a state.ACLEntry) bool { return a.Mask == e.Mask && a.Permit != e.Permit }
		if isNarrow(added[0]) || slices.ContainsFunc(added, opposes) {
			ops = append(ops, state.RemoveACLEntry{List: s.List(), Entry: e})
		}
	}
	if isFamily(added[0]) {
		return ops
	}
	return append(ops, appendOps(s.List(), entries[first:])...)
}

// AddedEntries returns the entries that a valid `acl LIST ENTRY` adds.
func (s *Statement) AddedEntries() []state.ACLEntry {
	entries, _ := parseEntries(s.ArgTexts(1)) // it was checked
	return entries
}

// entryOps returns the operations of a statement that adds an entry.
func (s *Statement) entryOps() ([]state.Op, error) {
	entries, err := parseEntries(s.ArgTexts(1))
	return appendOps(s.List(), entries), err
}

func appendOps(l state.List, entries []state.ACLEntry) (ops []state.Op) {
	for _, entry := range entries {
		if l.Name != "" {
			// The name is a substring of its line. Interning it keeps the operation from retaining the whole
			// line.
			ops = append(ops, state.AppendNamedACL{Name: unique.Make(l.Name).Value(), Entry: entry})
		} else {
			ops = append(ops, state.AppendACL{List: l.Number, Entry: entry})
		}
	}
	return ops
}

func clearList(l state.List) state.Op {
	if l.Name != "" {
		return state.RemoveNamedACL{Name: l.Name}
	}
	return state.ClearACL{List: l.Number}
}

// aclReply prints a list as `acl` lines that are valid in a file.
func aclReply(s *Statement, v *state.View, _ *Local) string {
	if s.No || len(s.Args) != 1 {
		return ""
	}
	name := s.Args[0].list()
	list := v.List(name)
	if list == nil {
		return errorReply("there is no access list %v", name).Text
	}
	var b strings.Builder
	for _, e := range list.Entries {
		fmt.Fprintf(&b, "acl %v %v\n", name, e)
	}
	return b.String()
}

func aclCheck(s *Statement) *Error {
	if s.No || len(s.Args) == 1 || s.AsksHits() || s.RemovesEntry() {
		return nil
	}
	if _, err := parseEntries(s.ArgTexts(1)); err != nil {
		return &Error{Pos: s.ArgPos(1), What: err.Error()}
	}
	return nil
}

func aclWarning(s *Statement) (what, want, hint string) {
	if s.No || len(s.Args) == 1 || s.RemovesEntry() {
		return "", "", ""
	}
	return aclEntryWarning(s.ArgTexts(1))
}

// aclRefuse drops a bad entry as the original does: the log has the reason.
func aclRefuse(s *Statement) *Reply {
	switch {
	case s.No && len(s.Args) == 0:
		return errorReply("no acl: expected the number of a list")
	case len(s.Args) == 0:
		return &Reply{Log: "acl: expected the number of a list"}
	}
	if reply := s.refuseList(s.Args[0]); reply != nil {
		return reply
	}
	if l := s.Args[0].list(); l.Name == "" && (l.Number < 0 || l.Number >= state.ACLs) {
		return &Reply{Log: fmt.Sprintf("add_acl: %d outside (0,%d)", l.Number, state.ACLs)}
	}
	if s.No || (len(s.Args) == 1 && s.Context == InControl) || s.AsksHits() || s.RemovesEntry() {
		return nil
	}
	if _, err := parseEntries(s.ArgTexts(1)); err != nil {
		return &Reply{Log: err.Error()}
	}
	return nil
}

// clearLists empties the lists that statements add to.
func clearLists(statements []Statement) []state.Op {
	var ops []state.Op
	var done []state.List
	for _, s := range statements {
		if s.Keyword.Name != "acl" || len(s.Args) == 0 || slices.Contains(done, s.Args[0].list()) {
			continue
		}
		done = append(done, s.Args[0].list())
		ops = append(ops, clearList(s.Args[0].list()))
	}
	return ops
}

// DeniesCountries reports whether a list in use has a `deny country` entry, whose clients get in while there
// is no database.
func DeniesCountries(v *state.View) bool {
	isCountryDeny := func(e state.ACLEntry) bool { return e.Country != "" && !e.Permit }
	seen := map[state.List]bool{}
	for _, s := range v.Services {
		for _, l := range s.OpenableLists() {
			if !seen[l] && slices.ContainsFunc(EntriesOf(v, l), isCountryDeny) {
				return true
			}
			seen[l] = true
		}
	}
	return false
}

// EntriesOf returns the entries of an access list, and none if it does not exist.
func EntriesOf(v *state.View, l state.List) []state.ACLEntry {
	if list := v.List(l); list != nil {
		return list.Entries
	}
	return nil
}
