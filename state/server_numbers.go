package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Numbers gives the number of each slot of a service. Operators write and read
// numbers. Operations, clients, cookies and connections refer to slots, so they stay with a server
// that a file renumbers.
//
// Numbers is a permutation, so an unused number has a slot too. Beyond the end of the list, slot and
// number are equal; in most services the list is empty.
type Numbers []int

// Of returns the number of a slot. Emergency, Abuse and None are their own numbers.
func (all Numbers) Of(slot int) int {
	if slot < 0 || slot >= len(all) {
		return slot
	}
	return all[slot]
}

// Slot returns the server slot that has the given number. It is the inverse of Of.
func (all Numbers) Slot(number int) int {
	if number < 0 || number >= len(all) {
		return number
	}
	return slices.Index(all, number)
}

// trimmed returns the shortest form of the same permutation.
func (all Numbers) trimmed() Numbers {
	for n := len(all); n > 0; n-- {
		if all[n-1] != n-1 {
			return slices.Clone(all[:n])
		}
	}
	return nil
}

// ByNumber returns the service as a configuration file has it: the index in Servers is the server's
// number. The affinity table refers to slots, so it does not fit the result.
func (s *Service) ByNumber() *Service {
	if s.Numbers == nil {
		return s
	}
	c := *s
	c.Servers = withoutLastGaps(relocate(s.Servers, s.Numbers.Of), 0)
	c.Numbers = nil
	return &c
}

// Slots returns the slots that have a server, in the order of their numbers.
func (s *Service) Slots() (all []int) {
	for slot := range s.Servers {
		if s.Servers[slot] != (Server{}) {
			all = append(all, slot)
		}
	}
	slices.SortFunc(all, func(a, b int) int { return s.Numbers.Of(a) - s.Numbers.Of(b) })
	return all
}

// relocate returns a list, no shorter than servers, in which server i is at index to(i). If that is
// None, the server is dropped.
func relocate(servers []Server, to func(int) int) []Server {
	moved := make([]Server, len(servers))
	for i := range occupied(servers) {
		if j := to(i); j != None {
			moved = append(moved, make([]Server, max(0, j+1-len(moved)))...)
			moved[j] = servers[i]
		}
	}
	return moved
}

// withoutLastGaps removes the empty slots at the end of a list of servers, but does not make it shorter
// than least.
func withoutLastGaps(servers []Server, least int) []Server {
	for len(servers) > least && servers[len(servers)-1] == (Server{}) {
		servers = servers[:len(servers)-1]
	}
	return servers
}

// SetNumbers renumbers the servers of a service. Each stays in its slot.
type SetNumbers struct {
	Service string
	Numbers Numbers
}

func (SetNumbers) op() opcode { return opSetNumbers }

func (o SetNumbers) String() string { return servicePrefix(o.Service) + "servers renumbered" }

func (d *viewDraft) setNumbers(o SetNumbers) error {
	for i, n := range slices.Sorted(slices.Values(o.Numbers)) {
		if n != i || n >= MaxServers {
			return fmt.Errorf("number %d is out of range or given twice", n)
		}
	}
	s, err := d.writableService(o.Service)
	if err == nil {
		s.Numbers = o.Numbers.trimmed()
	}
	return err
}

// withNumber returns o for use in a message. In a SetServer or RemoveServer, it replaces the slot by
// the server's number in v.
func (v *View) withNumber(o Op) Op {
	number := func(service string, slot int) int {
		if s := v.Service(service); s != nil {
			return s.Numbers.Of(slot)
		}
		return slot
	}
	switch u := o.(type) {
	case SetServer:
		u.Index = number(u.Service, u.Index)
		return u
	case RemoveServer:
		u.Index = number(u.Service, u.Index)
		return u
	}
	return o
}

// IfVacant makes a command conditional on a slot having no server. Two commands that
// add a server at the same time would otherwise choose the same slot.
type IfVacant struct {
	Service string
	Index   int
}

func (IfVacant) op() opcode { return opIfVacant }

func (o IfVacant) String() string { return servicePrefix(o.Service) + "new server" }

// errSlotTaken is recognised by its text, also by nodes of other versions, so the text must not change.
var errSlotTaken = errors.New("another server was added at the same time: try again")

// IsSlotTaken reports whether a command was refused because a server slot that it requires to be empty
// (IfVacant) is in use. It compares the error's text, since another node reports an error only as text.
func IsSlotTaken(err error) bool {
	return err != nil && strings.Contains(err.Error(), errSlotTaken.Error())
}

func (d *viewDraft) checkVacant(o IfVacant) error {
	if s := d.view.Service(o.Service); s != nil && !isVacant(s.Server(o.Index)) {
		return errSlotTaken
	}
	return nil
}

// perSlot writes or reads a list that has one integer for each server slot.
func (c *coder) perSlot(all *[]int) {
	n := uint64(len(*all))
	c.uint64(&n, MaxServers)
	for i := uint64(0); i < n && c.err == nil; i++ {
		if c.reading {
			*all = append(*all, 0)
		}
		c.int(&(*all)[i])
	}
}
