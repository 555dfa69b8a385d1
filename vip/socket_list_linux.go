package vip

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
)

// Sockets lists the TCP sockets of all programs on the virtual addresses, and the sockets that connect
// from a client's address (`transparent`) and belong to this process's user or to no process. The list
// includes half-open connections and those in a listener's backlog, but none that is closed and has
// delivered all its data. A listener appears once for each virtual address that it covers.
//
// The list is no snapshot: the kernel may, rarely, skip a socket while another one closes.
func (v *VIP) Sockets() ([]Socket, error) {
	l := socketList{addrs: v.set.Load().addrs, uid: uint32(os.Geteuid()), listeners: map[netip.AddrPort]bool{}}
	const live = (1<<(unix.BPF_TCP_CLOSING+1) - 1) &^ (1<<unix.BPF_TCP_TIME_WAIT | 1<<unix.BPF_TCP_CLOSE)
	if err := dumpSockets(live, l.add); err != nil {
		return nil, err
	}
	return l.all, nil
}

// dumpSockets calls each with the struct inet_diag_msg of every TCP socket in one of the states.
// Most of the time goes into the kernel's walk through its table. TCPDIAG_GETSOCK lists IPv4 and IPv6
// in one walk, whereas its successor SOCK_DIAG_BY_FAMILY needs one for each.
func dumpSockets(states uint32, each func(message []byte)) error {
	const tcpDiagGetSock, sizeofRequest, statesAt = 18, 60, 52 // struct inet_diag_req
	body := make([]byte, sizeofRequest)
	binary.NativeEndian.PutUint32(body[statesAt:], states)
	req := nl.NewNetlinkRequest(tcpDiagGetSock, unix.NLM_F_DUMP)
	req.AddRawData(body)
	err := req.ExecuteIter(unix.NETLINK_SOCK_DIAG, tcpDiagGetSock, func(m []byte) bool {
		each(m)
		return true
	})
	if err != nil {
		return fmt.Errorf("list TCP sockets (kernel module tcp_diag): %w", err)
	}
	return nil
}

// A socketList collects the result of Sockets.
type socketList struct {
	addrs     []netip.Addr
	uid       uint32
	all       []Socket
	listeners map[netip.AddrPort]bool // the listeners that are already in the field all
}

// From linux/inet_diag.h.
const (
	diagState, diagLocalPort, diagRemotePort, diagLocal, diagRemote, diagUID, diagInode = 1, 4, 6, 8, 24, 64, 68

	sizeofDiagMessage            = 72
	diagV6Only, diagOptions      = 11, 22 // INET_DIAG_SKV6ONLY and INET_DIAG_SOCKOPT
	optionTransparent       byte = 1 << 5
	// The socket's transparent flag is in a C bit field, whose layout follows the byte order.
	optionTransparentBigEndian byte = 1 << 2
)

func socketEnd(m []byte, addrAt, portAt int) netip.AddrPort {
	addr := netip.AddrFrom16([16]byte(m[addrAt:])).Unmap()
	if m[0] == unix.AF_INET {
		addr = netip.AddrFrom4([4]byte(m[addrAt:]))
	}
	return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(m[portAt:]))
}

func (l *socketList) add(m []byte) {
	if len(m) < sizeofDiagMessage {
		return
	}
	local, state, attributes := socketEnd(m, diagLocal, diagLocalPort), m[diagState], m[sizeofDiagMessage:]
	ownerless := binary.NativeEndian.Uint32(m[diagInode:]) == 0
	switch {
	case state == unix.BPF_TCP_LISTEN:
		l.addListener(local, slices.Equal(attribute(attributes, diagV6Only), []byte{1}))
	case state == unix.BPF_TCP_FIN_WAIT2 && ownerless:
	case slices.Contains(l.addrs, local.Addr()),
		(ownerless || binary.NativeEndian.Uint32(m[diagUID:]) == l.uid) && isTransparent(attributes):
		closing := state == unix.BPF_TCP_FIN_WAIT1 || state == unix.BPF_TCP_CLOSING || state == unix.BPF_TCP_LAST_ACK
		l.all = append(l.all, Socket{
			inet.Flow{Local: local, Remote: socketEnd(m, diagRemote, diagRemotePort)},
			closing && ownerless,
		})
	}
}

func (l *socketList) addListener(bound netip.AddrPort, v6Only bool) {
	on := bound.Addr()
	for _, a := range l.addrs {
		covers := on == a || (on.IsUnspecified() && (on.Is4() == a.Is4() || (on.Is6() && !v6Only)))
		if local := netip.AddrPortFrom(a, bound.Port()); covers && !l.listeners[local] {
			l.listeners[local] = true
			l.all = append(l.all, Socket{Local: local})
		}
	}
}

func isTransparent(attributes []byte) bool {
	options, bit := attribute(attributes, diagOptions), optionTransparent
	if binary.NativeEndian.Uint16([]byte{0, 1}) == 1 {
		bit = optionTransparentBigEndian
	}
	return len(options) > 0 && options[0]&bit != 0
}
