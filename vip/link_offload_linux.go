package vip

import (
	"slices"
	"unsafe"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// cardsWithLRO returns those of cardsOf that have large receive offload on. The flag of a bond or a
// VLAN says nothing about the cards below it.
func cardsWithLRO(index int, links []netlink.Link) (merging []string) {
	for _, card := range cardsOf(index, links) {
		if hasLRO(card) {
			merging = append(merging, card)
		}
	}
	return merging
}

// cardsOf returns the names of the lowest interfaces through which the interface with that index
// receives. That is its own name if it is built on no other.
func cardsOf(index int, links []netlink.Link) (cards []string) {
	reached := slices.DeleteFunc(slices.Clone(links), func(l netlink.Link) bool { return l.Attrs().Index != index })
	for i := 0; i < len(reached); i++ {
		isCard := true
		for _, l := range links {
			if !isBuiltOn(reached[i], l) {
				continue
			}
			isCard = false
			if !slices.Contains(reached, l) {
				reached = append(reached, l)
			}
		}
		if isCard {
			cards = append(cards, reached[i].Attrs().Name)
		}
	}
	return cards
}

// isBuiltOn reports whether lower is a member of the bond or bridge upper, or the parent of a VLAN or
// the like. The kernel also gives a veth's peer, and an index of another namespace, as the parent.
func isBuiltOn(upper, lower netlink.Link) bool {
	u, l := upper.Attrs(), lower.Attrs()
	hasParent := upper.Type() != "veth" && u.NetNsID < 0
	return l.MasterIndex == u.Index || (hasParent && u.ParentIndex == l.Index)
}

// hasLRO reports whether large receive offload is on; false if that cannot be read.
func hasLRO(name string) bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	const flagLRO = 1 << 15 // ETH_FLAG_LRO
	value := &struct{ command, flags uint32 }{command: unix.ETHTOOL_GFLAGS}
	request := struct { // struct ifreq
		name [unix.IFNAMSIZ]byte
		data unsafe.Pointer
		_    [24]byte
	}{data: unsafe.Pointer(value)}
	copy(request.name[:unix.IFNAMSIZ-1], name)
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&request)))
	return errno == 0 && value.flags&flagLRO != 0
}
