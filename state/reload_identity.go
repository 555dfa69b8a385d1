package state

import (
	"fmt"
	"iter"
	"slices"
)

// A reload has to tell which line of the file is which running server. Only the node that proposes the
// reload does that: the log carries the resulting operations. As in Merge, base is a service as it was
// last read, want is the service as the file has it now, and have is the running service.

// occupied yields the servers of a list without its gaps.
func occupied(servers []Server) iter.Seq2[int, *Server] {
	return func(yield func(int, *Server) bool) {
		for i := range servers {
			if !isVacant(&servers[i]) && !yield(i, &servers[i]) {
				return
			}
		}
	}
}

// pairs is a one-to-one relation between the old and the new indexes of servers.
type pairs struct{ oldOf, newOf map[int]int }

func newPairs() pairs { return pairs{map[int]int{}, map[int]int{}} }

// add pairs two indexes if neither has a partner yet, and reports whether it did.
func (p pairs) add(old, now int) bool {
	if p.from(now) != None || p.to(old) != None {
		return false
	}
	p.oldOf[now], p.newOf[old] = old, now
	return true
}

func (p pairs) from(now int) int { return indexOrNone(p.oldOf, now) }
func (p pairs) to(old int) int   { return indexOrNone(p.newOf, old) }

func indexOrNone(all map[int]int, i int) int {
	if j, ok := all[i]; ok {
		return j
	}
	return None
}

// match pairs the servers of old and now that have the same non-empty key. Among several servers with
// one key, those with the same index are paired first.
func (p pairs) match(old, now []Server, key func(*Server) string) {
	single := map[string][]int{}
	for i, v := range occupied(old) {
		if k := key(v); k != "" && p.to(i) == None &&
			(i >= len(now) || key(&now[i]) != k || !p.add(i, i)) {
			single[k] = append(single[k], i)
		}
	}
	for j, v := range occupied(now) {
		if k := key(v); len(single[k]) > 0 && p.add(single[k][0], j) {
			single[k] = single[k][1:]
		}
	}
}

func nameKey(v *Server) string { return v.Name }

// hostKey identifies a server even if DNS has given its host another address.
func hostKey(v *Server) string {
	if v.Host == "" || v.IP.IsUnspecified() {
		return ""
	}
	return fmt.Sprint(v.Host, " ", v.Port)
}

func ipKey(v *Server) string {
	if !v.HasIP() || v.IP.IsUnspecified() {
		return ""
	}
	return fmt.Sprint(v.IP, " ", v.Port)
}

// asWritten returns a copy of a service, which may be nil, without its discovered servers, and with the
// others indexed by number instead of slot.
func asWritten(s *Service) *Service {
	if s == nil {
		return &Service{Settings: Defaults()}
	}
	return new(*s.Configured().ByNumber())
}

// recognize pairs the server numbers of the running service (have) with those of the file (want), by
// name and else by address. All three arguments come from asWritten. It renumbers base, the file as
// last read, to match have, since a restore or commands may have made their numbers differ.
//
// Lines are matched with base before they are matched with have, so that a line stays paired with its
// server even if commands have changed the server's name or address. As an exception, a line with the
// number, name and address of a running server is paired with it before base is matched by address.
func recognize(base, want, have *Service) pairs {
	running, beyond := newPairs(), max(len(base.Servers), len(have.Servers))
	running.match(base.Servers, have.Servers, nameKey)
	// Match by address only if the file's servers have changed. Otherwise the match would undo a swap
	// of addresses that commands have made.
	if !slices.Equal(base.Servers, want.Servers) {
		running.match(base.Servers, have.Servers, hostKey)
	}
	for i := range occupied(base.Servers) {
		if !running.add(i, i) && running.add(i, beyond) {
			beyond++
		}
	}
	base.Servers = relocate(base.Servers, running.to)

	p := newPairs()
	p.match(base.Servers, want.Servers, nameKey)
	for i, v := range occupied(want.Servers) {
		if now := have.Server(i); now != nil && now.Name == v.Name && hostKey(v) != "" && hostKey(now) == hostKey(v) {
			// The line describes the server that already runs under its number. The two are paired,
			// even if another line now has the address that this line had before.
			p.add(i, i)
		}
	}
	p.match(base.Servers, want.Servers, hostKey)
	p.match(base.Servers, want.Servers, ipKey)
	for _, key := range []func(*Server) string{nameKey, hostKey, ipKey} {
		p.match(have.Servers, want.Servers, key)
	}
	return p
}

// align gives the servers of base and have the numbers that they have in want, and drops the servers
// that the file no longer has. All three arguments come from asWritten. The result pairs the old
// numbers with the new.
func align(base, want, have *Service) pairs {
	p := recognize(base, want, have)
	for i, v := range occupied(have.Servers) {
		if p.to(i) != None && isVacant(base.Server(i)) { // a command added the server before the file did
			base.Servers = append(base.Servers, make([]Server, max(0, i+1-len(base.Servers)))...)
			base.Servers[i] = *v
			base.Servers[i].State = Ready // only a state that the file sets counts as a change
		}
	}
	for i, v := range occupied(want.Servers) {
		old := base.Server(i)
		if isVacant(old) {
			old = have.Server(i)
		}
		if !isVacant(old) && (old.Name == "" || v.Name == "") { // different names rule out pairing by number
			p.add(i, i)
		}
	}
	used := NumbersOf(base, want, have)
	for i := range occupied(have.Servers) {
		switch {
		case p.to(i) != None || !isVacant(base.Server(i)):
		case isVacant(want.Server(i)):
			p.add(i, i)
		default: // the file claims the number of a server that a command has added
			p.add(i, used.Take())
		}
	}
	lastIsGap := len(have.Servers) > 0 && isVacant(&have.Servers[len(have.Servers)-1])
	base.Servers, have.Servers = relocate(base.Servers, p.to), relocate(have.Servers, p.to)
	if !lastIsGap {
		have.Servers = withoutLastGaps(have.Servers, len(want.Servers))
	}
	return p
}

// keepSlots moves the servers of s, which are indexed by number, into the slots that they have in
// running. The range of a discovery takes precedence, since it applies to both slots and numbers.
func (s *Service) keepSlots(running *Service, renumbered pairs) {
	size := max(len(s.Servers), len(running.Servers), len(running.Numbers))
	slots := newPairs() // pairs each server slot with the server's number
	for _, d := range s.Discoveries {
		for i := d.First; i <= d.Last; i++ {
			slots.add(i, i)
		}
	}
	for slot := range occupied(running.Servers) {
		if n := renumbered.to(running.Numbers.Of(slot)); n != None && n < size {
			slots.add(slot, n)
		}
	}
	for slot := range size {
		slots.add(slot, running.Numbers.Of(slot))
	}
	numbers, spare := make(Numbers, size), 0
	for slot := range size {
		for slots.to(slot) == None && !slots.add(slot, spare) {
			spare++
		}
		numbers[slot] = slots.to(slot)
	}
	s.Numbers = numbers.trimmed()
	if s.Numbers != nil {
		s.Servers = withoutLastGaps(relocate(s.Servers, slots.from), 0)
	}
}

// stillOut returns the operations that keep disabled servers disabled after a merge, if they keep their
// name, or their host and port. Without these operations, a server that moves to another slot or gets
// another address would lose its OutUntil.
func stillOut(running, merged *Service, renumbered pairs) (ops []Op) {
	for slot, was := range occupied(running.Servers) {
		if was.OutUntil == 0 {
			continue
		}
		to := merged.Numbers.Slot(renumbered.to(running.Numbers.Of(slot)))
		now := merged.Server(to)
		if isVacant(now) || (to == slot && now.OutUntil == was.OutUntil) {
			continue
		}
		if hostKey(now) == hostKey(was) || (now.Name != "" && now.Name == was.Name) {
			ops = append(ops, SetServer{merged.Name, to, FieldOutUntil, Server{OutUntil: was.OutUntil}})
		}
	}
	return ops
}
