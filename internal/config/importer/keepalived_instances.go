package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
)

// A part is a set of addresses that move together: a vrrp_sync_group with its instances, or an
// instance outside any group. Each part becomes a cluster, and an instance of pen.
type part struct {
	name   string
	blocks []*block
}

// parts returns the parts that have addresses, in the order of their first instance.
func (f *keepalivedFile) parts() (all []*part) {
	ofGroup, names := map[*block]*part{}, map[string]bool{}
	for _, b := range f.root.inner {
		if b.arg(0) != "vrrp_instance" || len(addressesOf(b)) == 0 {
			continue
		}
		head := cmp.Or(f.syncGroupOf(b.arg(1)), b)
		if ofGroup[head] == nil {
			ofGroup[head] = &part{name: unique(names, instanceName(head.arg(1))), blocks: []*block{head}}
			all = append(all, ofGroup[head])
		}
		if head != b {
			ofGroup[head].blocks = append(ofGroup[head].blocks, b)
		}
	}
	return all
}

// syncGroupOf returns the group that names an instance, or nil.
func (f *keepalivedFile) syncGroupOf(name string) *block {
	names := func(b *block) bool { return slices.Contains(strings.Fields(b.text(0)), name) }
	lists := func(b *block) bool { // old files have the names without `group`
		return b.arg(0) == name || (b.arg(0) == "group" && slices.ContainsFunc(b.inner, names))
	}
	for _, g := range f.root.inner {
		if g.arg(0) == "vrrp_sync_group" && slices.ContainsFunc(g.inner, lists) {
			return g
		}
	}
	return nil
}

// addressesOf returns the virtual addresses of an instance that can be read.
func addressesOf(instance *block) (all []netip.Addr) {
	for _, list := range instance.inner {
		for _, s := range list.inner {
			text, _, _ := strings.Cut(s.arg(0), "/")
			if a, err := netip.ParseAddr(text); err == nil && strings.HasPrefix(list.arg(0), "virtual_ipaddress") {
				all = append(all, a)
			}
		}
	}
	return all
}

// instanceName turns any text into a name for a cluster and for an instance of pen.
func instanceName(text string) string {
	name := strings.TrimLeft(strings.ReplaceAll(config.PlainServiceName(text), ".", "-"), "-_")
	return cmp.Or(name[:min(len(name), 63)], "pen")
}

// keepOwnServices removes all services from an instance except the services on its own addresses and
// the targets of their routes. A service on an address that is not virtual can be in only one instance,
// so it stays in the first.
func (s *setup) keepOwnServices(first bool, notes *Notes) {
	kept := map[*service]bool{}
	var keep func(*service)
	keep = func(o *service) {
		if !kept[o] {
			kept[o] = true
			for _, r := range o.routes {
				keep(r.to)
			}
		}
	}
	for _, o := range s.services {
		addr, _ := netip.ParseAddr(strings.Trim(o.listen[:max(strings.LastIndexByte(o.listen, ':'), 0)], "[]"))
		port, bare := isBare(o.listen)
		switch {
		case o.listen == "":
		case bare:
			notes.add(danger, o.at, "bind "+o.listen, "each instance listens on its own virtual addresses only, and has its own limits and remembered clients")
			o.listen = port
			keep(o)
		case s.hasAddress(addr), first && !slices.Contains(s.foreign, addr):
			keep(o)
		default:
			o.listen = ""
		}
	}
	s.services = slices.DeleteFunc(s.services, func(o *service) bool { return !kept[o] })
	if !first {
		s.head = slices.DeleteFunc(s.head, func(l line) bool { return l.words[0] == "web" })
	}
}

func (s *setup) hasAddress(a netip.Addr) bool {
	return slices.ContainsFunc(s.vips, func(v vip) bool { return v.prefix.Addr() == a })
}
