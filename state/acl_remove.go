package state

import (
	"fmt"
	"net/netip"
	"slices"
)

// RemoveACLEntry removes every copy of an entry from a list. It is no error if the
// list has no such entry.
//
// An empty list permits everybody, and a missing list denies everybody. Removing a list's only entry
// must not change the answer for other clients, so an entry for the address Nobody takes its place.
type RemoveACLEntry struct {
	List  List
	Entry ACLEntry
}

// Nobody is an address that no client has.
var Nobody = netip.AddrFrom4([4]byte{255, 255, 255, 255})

func (RemoveACLEntry) op() opcode { return opRemoveACLEntry }

func (o RemoveACLEntry) String() string {
	return fmt.Sprintf("acl %s remove %v", quoteText(o.List.String()), o.Entry)
}

// Has reports whether the list has the entry, in any spelling. l may be nil.
func (l *ACL) Has(e ACLEntry) bool {
	e, err := e.normalize()
	return l != nil && err == nil && slices.Contains(l.Entries, e)
}

func (d *viewDraft) removeACLEntry(o RemoveACLEntry) error {
	gone, err := o.Entry.normalize()
	if !d.view.List(o.List).Has(o.Entry) {
		return err
	}
	d.makeNamedWritable()
	l := d.view.List(o.List)
	l.Entries = slices.DeleteFunc(slices.Clone(l.Entries), func(e ACLEntry) bool { return e == gone })
	if len(l.Entries) == 0 {
		l.Entries = []ACLEntry{{Permit: gone.Permit, Addr: Nobody, Mask: Netmask(32, 32)}}
	}
	return nil
}
