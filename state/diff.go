package state

import (
	"reflect"
	"slices"
)

// Ops returns the operations that produce the settings of v from those of a new Machine.
func Ops(v *View) []Op { return Diff(New().View(), v) }

// Diff returns the operations that turn the settings of one view into those of another: services, their
// options, servers and routes, access lists and global options. It ignores the servers' runtimeFields,
// servers that come from DNS, affinity tables and the seed.
func Diff(from, to *View) []Op {
	var ops []Op
	for _, o := range Options() {
		if v := to.Global.Get(o); o.Global() && v != from.Global.Get(o) {
			ops = append(ops, Set{Option: o, Value: v})
		}
	}
	for i := range to.ACL {
		ops = append(ops, diffACL(i, from.ACL[i].Entries, to.ACL[i].Entries)...)
	}
	ops = append(ops, diffNamed(from, to)...)
	for _, s := range from.Services {
		if to.Service(s.Name) == nil {
			ops = append(ops, RemoveService{s.Name})
		}
	}
	for _, s := range to.Services {
		was := from.Service(s.Name)
		if was == nil {
			was = &Service{Settings: Defaults()}
			ops = append(ops, AddService{s.Name})
		}
		ops = append(ops, diffService(was, s)...)
	}
	return ops
}

func diffACL(list int, from, to []ACLEntry) []Op {
	var ops []Op
	if len(from) > len(to) || !slices.Equal(from, to[:len(from)]) {
		ops = append(ops, ClearACL{list})
		from = nil
	}
	for _, e := range to[len(from):] {
		ops = append(ops, AppendACL{list, e})
	}
	return ops
}

func diffService(from, to *Service) []Op {
	from, to = from.Configured(), to.Configured()
	var ops []Op
	for _, o := range Options() {
		v := to.Get(o)
		if o.Global() || v == from.Get(o) {
			continue
		}
		ops = append(ops, Set{to.Name, o, v})
	}
	if !slices.Equal(from.Numbers, to.Numbers) {
		ops = append(ops, SetNumbers{to.Name, to.Numbers})
	}
	for i := len(from.Servers) - 1; i >= len(to.Servers); i-- {
		// In a service with a discovery, an empty server slot at the end needs no RemoveServer, because
		// trimSlots removes it.
		if len(from.Discoveries) == 0 || from.Servers[i] != (Server{}) {
			ops = append(ops, RemoveServer{to.Name, i})
		}
	}
	// Discoveries come before the servers, since they may give up slots that servers need.
	for _, o := range diffDiscoveries(from, to) {
		ops = append(ops, o)
	}
	for i := range to.Servers {
		ops = append(ops, diffServer(to.Name, i, from.Server(i), &to.Servers[i])...)
	}
	for _, i := range []int{Emergency, Abuse} {
		ops = append(ops, diffServer(to.Name, i, from.Server(i), to.Server(i))...)
	}
	for _, o := range diffHeaders(from, to) {
		ops = append(ops, o)
	}
	for _, o := range diffHealthHeaders(from, to) {
		ops = append(ops, o)
	}
	for _, o := range diffRestrictions(from, to) {
		ops = append(ops, o)
	}
	for _, o := range diffRoutes(from, to) {
		ops = append(ops, o)
	}
	for _, o := range diffDiverts(from, to) {
		ops = append(ops, o)
	}
	return ops
}

func diffServer(service string, i int, from, to *Server) []Op {
	switch {
	case from == nil && to == nil:
		return nil
	case to == nil:
		return []Op{RemoveServer{service, i}}
	}
	made := from == nil
	if made {
		from = &Server{}
	}
	o := SetServer{Service: service, Index: i}
	for _, f := range serverFields {
		if f.bit&runtimeFields == 0 && !f.same(from, to) {
			o.Fields |= f.bit
			f.set(&o.Server, to)
		}
	}
	if o.Fields == 0 && !made {
		return nil
	}
	return []Op{o}
}

// Identical reports whether two services differ at most in their ids, files and clients. It is only a
// quick test: it can be false for services with equal settings.
func (s *Service) Identical(other *Service) bool {
	a, b := *s, *other
	a.ID = b.ID
	a.Files = b.Files
	a.clients = b.clients
	return reflect.DeepEqual(&a, &b)
}
