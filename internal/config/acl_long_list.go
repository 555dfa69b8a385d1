package config

import (
	"fmt"

	"pen/state"
)

// A statement takes ten times the memory of its operation. So only the first entries of an access list
// become statements, and the last of these statements carries the operations of all later entries.

// statementsPerList is how many entries of an access list become statements: as many as a check could
// report errors for.
const statementsPerList = MaxErrors

// listReading tracks the entries that the files have added to an access list since they last emptied
// it.
type listReading struct {
	entries int
	carrier int // index of the list's last statement
}

// countEntry counts the newest statement, an `acl` line, towards its list. Beyond statementsPerList, it
// moves the entry into the list's last statement. Beyond state.MaxACLEntries, it stops the parser, so
// that an oversized list costs no more memory than a permitted one.
func (f *fileParser) countEntry() {
	newest := len(f.statements) - 1
	s := &f.statements[newest]
	if s.No {
		delete(f.lists, s.List())
	}
	if s.No || len(s.Args) < 2 {
		return
	}
	ops, err := s.entryOps()
	if err != nil { // the plan reports it
		return
	}
	if f.lists == nil {
		f.lists = map[state.List]listReading{}
	}
	list := f.lists[s.List()]
	list.entries += len(ops)
	switch {
	case list.entries <= statementsPerList:
		list.carrier = newest
	case list.entries <= state.MaxACLEntries:
		carrier := &f.statements[list.carrier]
		carrier.moreEntries = append(carrier.moreEntries, ops...)
		f.statements = f.statements[:newest]
	default:
		f.stop(s.Pos.Column, fmt.Sprintf("access list %v: at most %d entries are allowed: merge addresses into networks, or block them in the firewall", s.List(), state.MaxACLEntries))
		f.statements = f.statements[:newest]
	}
	f.lists[s.List()] = list
}
