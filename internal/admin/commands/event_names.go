package commands

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"pen/state"
)

// A change has the numbers of its servers, but "server 1" reads as web1 although it is web2. So events
// call a server by its name.

// serverNames has the name of the server in each operation of the changes in the audit log. The names are
// kept because a server may be removed later, and `events -f` would take another text for another event.
type serverNames struct {
	mu      sync.Mutex // guards the rest
	changes []state.Change
	names   [][]string // by change and operation; "" where there is no name, or it is not known
}

type changeID struct {
	time state.Time
	by   string
	nth  int // of the changes with that time and author
}

// serverRef is a server, or with state.None all servers of the service.
type serverRef struct {
	service string
	number  int
}

// of returns the names for each of v's changes. The result must not be changed.
func (n *serverNames) of(v *state.View) [][]string {
	changes := v.Changes()
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(changes) == len(n.changes) && (len(changes) == 0 || &changes[0] == &n.changes[0]) {
		return n.names // same slice, and views are immutable
	}
	known := map[changeID][]string{}
	for i, id := range idsOf(n.changes) {
		known[id] = n.names[i]
	}
	n.changes = changes
	n.names = presentNames(v)
	for i, id := range idsOf(changes) {
		if names, ok := known[id]; ok {
			n.names[i] = names
		}
	}
	return n.names
}

func idsOf(changes []state.Change) []changeID {
	ids, count := make([]changeID, len(changes)), map[changeID]int{}
	for i := range changes {
		first := changeID{time: changes[i].Time, by: changes[i].By}
		ids[i] = changeID{first.time, first.by, count[first]}
		count[first]++
	}
	return ids
}

// presentNames looks the servers of v's changes up in v, except where a later change may have given the
// number to another server.
func presentNames(v *state.View) [][]string {
	changes := v.Changes()
	all, reused, unknown := make([][]string, len(changes)), map[serverRef]bool{}, false
	for i, c := range slices.Backward(changes) {
		ops := c.Ops()
		all[i] = make([]string, len(ops))
		for j, op := range ops {
			o, ok := op.(state.SetServer)
			if !ok || unknown || o.Fields&state.FieldName != 0 { // that text has the name already
				continue
			}
			s := v.Service(o.Service)
			if s == nil || reused[serverRef{s.Name, o.Index}] || reused[serverRef{s.Name, state.None}] {
				continue
			}
			if server := s.Server(s.Numbers.Slot(o.Index)); server != nil {
				all[i][j] = server.Name
			}
		}
		markReused(reused, ops)
		unknown = unknown || c.More > 0
	}
	return all
}

func markReused(reused map[serverRef]bool, ops []state.Op) {
	mark := func(service string, number int) {
		reused[serverRef{cmp.Or(service, state.DefaultService), number}] = true
	}
	for _, op := range ops {
		switch o := op.(type) {
		case state.SetNumbers:
			mark(o.Service, state.None)
		case state.RemoveServer:
			mark(o.Service, o.Index)
		case state.SetServer:
			if o.Fields&state.FieldName != 0 {
				mark(o.Service, o.Index)
			}
		}
	}
}

// withNames replaces the numbers of servers in the changedText of c.
func withNames(text string, c *state.Change, names []string) string {
	parts := strings.Split(text, "; ")
	for i, op := range c.Ops() {
		o, ok := op.(state.SetServer)
		if !ok || i >= len(parts) || i >= len(names) || names[i] == "" {
			continue
		}
		numbered := state.SetServer{Service: o.Service, Index: o.Index}.String()
		if rest, ok := strings.CutPrefix(parts[i], numbered+" "); ok {
			parts[i] = strings.TrimSuffix(numbered, slotText(o.Index)) + names[i] + " " + rest
		}
	}
	return strings.Join(parts, "; ")
}
