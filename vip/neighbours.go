package vip

import (
	"net/netip"
	"slices"
)

// maxNeighbours bounds what is remembered of the others on a network.
const maxNeighbours = 8

// neighbours are machines of a network without a router. Whoever answers shows that
// this machine is on it, the other node's kernel too.
type neighbours struct {
	all []neighbour // the one to ask is the first
}

type neighbour struct {
	addr    netip.Addr
	answers bool // it has answered this machine, be it a question of the kernel's
}

// observe remembers who was heard. Where there is no room who has answered takes the
// place of one who has not: some only ask, and under many addresses.
func (n *neighbours) observe(addr netip.Addr, answers bool) {
	i := slices.IndexFunc(n.all, func(o neighbour) bool { return o.addr == addr })
	if i < 0 && len(n.all) < maxNeighbours {
		n.all = append(n.all, neighbour{addr, answers})
		return
	}
	if i < 0 && answers {
		i = slices.IndexFunc(n.all, func(o neighbour) bool { return !o.answers })
	}
	if i >= 0 {
		n.all[i] = neighbour{addr, answers || n.all[i].addr == addr && n.all[i].answers}
	}
}

// current is whom to ask; invalid: nobody was heard yet.
func (n *neighbours) current() netip.Addr {
	if len(n.all) == 0 {
		return netip.Addr{}
	}
	return n.all[0].addr
}

// next is called when the one to ask has not answered. It is the turn of one who has
// answered lately, and then of the others. Who never did makes room.
func (n *neighbours) next() {
	if len(n.all) == 0 {
		return
	}
	first := n.all[0]
	n.all = n.all[1:]
	if first.answers {
		n.all = append(n.all, neighbour{addr: first.addr})
	}
	if i := slices.IndexFunc(n.all, func(o neighbour) bool { return o.answers }); i > 0 {
		n.all[0], n.all[i] = n.all[i], n.all[0]
	}
}
