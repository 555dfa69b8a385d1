package state

import (
	"slices"
	"time"
)

// Bounds of the audit log. The oldest changes are dropped first.
const (
	MaxChanges     = 256      // how many changes the audit log keeps
	MaxChangeBytes = 2 << 10  // bytes of one change's encoded operations; further operations are only counted
	maxChangesSize = 64 << 10 // bytes of all changes in the audit log together
)

// Change is one command that has changed settings.
type Change struct {
	Time Time   // the proposer's wall clock, or the state's time if there was no Timestamp
	By   string // who asked for the change, from Command.By
	More int    // number of operations that did not fit into MaxChangeBytes

	ops []byte // the operations, encoded one after another
}

// Changes returns the audit log: the last commands that changed settings, oldest first. The log has
// commands from operators and files, but none caused by traffic.
func (v *View) Changes() []Change { return slices.Clip(v.changes) }

// Ops returns the operations of the change, without the ones that More counts. A change with no
// operations and no More was a SetClients. The Index of a server is its number after the change.
func (c Change) Ops() []Op {
	r := &coder{buf: c.ops, reading: true}
	var all []Op
	for len(r.buf) > 0 {
		var o Op
		r.op(&o)
		if r.err != nil {
			return all // unreachable: c.ops was validated when it was recorded or restored
		}
		all = append(all, o)
	}
	return all
}

// Timestamp carries the proposer's wall clock for the audit log, because the state's time stands
// still while no node runs. It changes nothing.
type Timestamp struct{ Wall Time }

func (Timestamp) op() opcode { return opTimestamp }

func (o Timestamp) String() string { return "at " + o.Wall.Time().UTC().Format(time.DateTime) }

// isSetting reports whether an operation belongs in the audit log: it is of a kind that operators
// and files ask for, and it fits in one line.
func isSetting(o Op, level Level) bool {
	switch o.(type) {
	case AddService, RemoveService, Set, SetServer, RemoveServer, AppendACL, ClearACL, SetNode, SetLevel, SetRoute, SetHeader, SetRestriction, SetDiscovery, SetBan, RemoveACLEntry:
		return true
	case SetNumbers, Rebalance, SetHealthHeader, SetDivert:
		return true
	case AppendNamedACL, RemoveNamedACL:
		return level.auditsNamedACLs()
	}
	return false
}

// recordChange adds an applied command to the audit log. SetClients is too large to store: if the
// command has a Timestamp it is recorded without operations, and Command.By has to give the number of
// clients. The backing array of the log is shared with earlier views, which do not see beyond their
// length.
func (v *View) recordChange(c Command) {
	if !v.Level().hasAuditLog() {
		return
	}
	change := Change{Time: v.Time, By: c.By}
	w := &coder{}
	stamped, clients := false, false
	for _, o := range c.Ops {
		switch o := o.(type) {
		case Timestamp:
			change.Time = o.Wall
			stamped = true
		case SetClients:
			clients = true
		}
		if !isSetting(o, v.Level()) {
			continue
		}
		before, o := len(w.buf), v.withNumber(o)
		w.op(&o)
		if w.err != nil || len(w.buf) > MaxChangeBytes || change.More > 0 {
			w.buf = w.buf[:before]
			w.err = nil
			change.More++
		}
	}
	if len(w.buf)+change.More == 0 && (!clients || !stamped) {
		return
	}
	if len(w.buf) > 0 {
		change.ops = slices.Clip(w.buf)
	}
	v.changes = append(v.changes, change)
	size, first := 0, len(v.changes)
	for first > 0 && len(v.changes)-first < MaxChanges {
		size += v.changes[first-1].size()
		if size > maxChangesSize {
			break
		}
		first--
	}
	v.changes = v.changes[first:]
}

func (c *Change) size() int { return len(c.By) + len(c.ops) }

func (c *Change) code(w *coder) {
	w.int64((*int64)(&c.Time))
	w.text(&c.By)
	w.int(&c.More)
	w.bytes(&c.ops, MaxChangeBytes)
	if !w.reading || w.err != nil {
		return
	}
	r := &coder{buf: c.ops, reading: true}
	for len(r.buf) > 0 && r.err == nil {
		var o Op
		r.op(&o)
	}
	if r.err != nil || c.More < 0 {
		w.fail("a change that cannot be read: %v", r.err)
	}
}
