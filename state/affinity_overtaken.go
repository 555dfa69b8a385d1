package state

import (
	"net/netip"
	"slices"
)

// A short network partition can delay a holder's last batch of visits until its successor has served
// the same clients. If the batch were applied unchanged, it would move those clients to another server
// a second time.

// overtakenAfter is how many milliseconds a command's time may lie behind the state's time before the
// command counts as overtaken by a later one. The times of concurrent proposals normally differ by
// less.
const overtakenAfter Time = 100

// OvertakenBy returns the latest time with which a command counts as overtaken by one of time t. The
// visits of such a command replace no server that a client has got in the same second or later.
func OvertakenBy(t Time) Time { return t - overtakenAfter - 1 }

// overtakenSince returns the time of the command that is being applied, if that time lies more than
// overtakenAfter behind the state's time. Otherwise it returns 0.
func (d *viewDraft) overtakenSince() Time {
	if !d.view.Level().detectsOvertakenVisits() || d.view.Time-d.proposedAt <= overtakenAfter {
		return 0
	}
	return d.proposedAt
}

// keepLaterChoices returns a copy of visits in which Server is KeepServer wherever the table has a
// newer assignment of the same client. It must run before any visit is applied, or a client's first
// visit in the batch would supersede its second. rest, if not nil, is called regularly to yield the
// processor.
func (t *Table) keepLaterChoices(visits []Visit, proposedAt Time, rest func()) []Visit {
	visits = slices.Clone(visits)
	for i, v := range visits {
		if rest != nil && (i+1)%visitsAtOnce == 0 {
			rest()
		}
		if t.hasServerSince(v.Client, proposedAt-1000*Time(v.Ago)) {
			visits[i].Server = KeepServer
		}
	}
	return visits
}

// hasServerSince reports whether the client has a server, and was last seen no earlier than `at`. A visit
// in the same second counts as later, because the table stores whole seconds, and a takeover can take
// less than a second.
func (t *Table) hasServerSince(client netip.Addr, at Time) bool {
	e, ok := t.Lookup(client)
	return ok && e.Server != None && e.Used/1000 >= at/1000
}
