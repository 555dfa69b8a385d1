package vip

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestOffloadIsReadFromTheCardsBelowAnInterface(t *testing.T) {
	const here, elsewhere = -1, 0 // the parent's namespace
	rows := []struct {
		name, kind                string
		master, parent, namespace int
		want                      []string
	}{
		1:  {"eth0", "device", 3, 0, here, []string{"eth0"}},
		2:  {"eth1", "device", 3, 0, here, []string{"eth1"}},
		3:  {"bond0", "bond", 0, 0, here, []string{"eth0", "eth1"}},
		4:  {"bond0.7", "vlan", 5, 3, here, []string{"eth0", "eth1"}},
		5:  {"br0", "bridge", 0, 0, here, []string{"port", "eth0", "eth1"}},
		6:  {"port", "veth", 5, 7, here, []string{"port"}},
		7:  {"peer", "veth", 0, 6, here, []string{"peer"}},
		8:  {"lent", "macvlan", 0, 1, elsewhere, []string{"lent"}},
		9:  {"bond0.8", "vlan", 5, 3, here, []string{"eth0", "eth1"}},
		10: {"eth2", "device", 0, 0, here, []string{"eth2"}},
	}
	var links []netlink.Link
	for index := 1; index < len(rows); index++ {
		r := rows[index]
		attrs := netlink.LinkAttrs{Index: index, Name: r.name, MasterIndex: r.master, ParentIndex: r.parent, NetNsID: r.namespace}
		links = append(links, &netlink.GenericLink{LinkAttrs: attrs, LinkType: r.kind})
	}
	for index, r := range rows {
		if got := cardsOf(index, links); !slices.Equal(got, r.want) {
			t.Errorf("%q: got %q, want %q", r.name, got, r.want)
		}
	}
}
