package vip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

// Offsets in an ARP packet.
const arpOperation, arpSender, arpTarget = 6, 14, 24

// addRequestRules queues the rules that let a draining node find its neighbours. The kernel asks in
// the name of the packet that waits, so with a virtual address, and the neighbour would learn our
// MAC for it. While `answer` is closed these rules, which precede those that drop, put in an
// address of the interface's own.
func (f *fence) addRequestRules(c *nftables.Conn, answers, out *nftables.Chain) {
	network, transport := expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	rule := func(chain *nftables.Chain, parts ...[]expr.Any) {
		c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: slices.Concat(parts...)})
		f.ruleCount++
	}
	unless := func(s *nftables.Set) []expr.Any {
		return []expr.Any{&expr.Lookup{SourceRegister: register, SetName: s.Name, SetID: s.ID, Invert: true}}
	}
	for _, p := range f.placements {
		if p.addr.Is6() {
			if p.own.IsValid() {
				rule(out, matchProtocol(unix.IPPROTO_ICMPV6), matchBytes(transport, 0, []byte{neigh.Solicitation}), matchSource(p.addr), unless(f.answer6),
					replaceSolicitationSource(p.addr, p.own))
			}
			continue
		}
		askAs := func(sender netip.Addr, targets []expr.Any) {
			const request = 1
			rule(answers, matchBytes(network, arpOperation, []byte{0, request}), targets, matchBytes(network, arpSender, p.addr.AsSlice()), unless(f.answer4),
				setBytes(expr.Payload{Base: network, Offset: arpSender}, sender.AsSlice()))
		}
		// A neighbour may ignore a sender outside its subnet, but must answer a probe (RFC 5227 2.5).
		sender := netip.IPv4Unspecified()
		if p.own.IsValid() {
			if p.foreign.IsValid() {
				askAs(sender, matchMasked(network, arpTarget, net.CIDRMask(p.foreign.Bits(), 32), expr.CmpOpEq, p.foreign.Addr().AsSlice()))
			}
			sender = p.own
		}
		// The kernel's own gratuitous ARP (arp_notify) asks nothing, and is left to be dropped.
		askAs(sender, []expr.Any{
			&expr.Payload{DestRegister: register, Base: network, Offset: arpTarget, Len: 4},
			&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: p.addr.AsSlice()},
		})
	}
}

// replaceSolicitationSource changes the source address of a neighbour solicitation. The nftables
// package cannot ask for the checksum to follow an IPv6 address. So the difference between the two
// addresses is written to the reserved field with an update of the checksum, and erased without one.
func replaceSolicitationSource(from, to netip.Addr) []expr.Any {
	const sourceAt, checksumAt, reservedAt = 8, 2, 4
	var difference uint32 // in one's complement (RFC 1624)
	before, after := from.As16(), to.As16()
	for i := 0; i < len(before); i += 2 {
		difference += uint32(^binary.BigEndian.Uint16(before[i:])) + uint32(binary.BigEndian.Uint16(after[i:]))
	}
	reserved := expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: reservedAt}
	summed := reserved
	summed.CsumType, summed.CsumOffset = expr.CsumTypeInet, checksumAt
	return slices.Concat(
		setBytes(expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: sourceAt}, after[:]),
		setBytes(summed, binary.BigEndian.AppendUint32(nil, difference)),
		setBytes(reserved, make([]byte, 4)))
}

// setBytes writes value to the place in the packet that to names.
func setBytes(to expr.Payload, value []byte) []expr.Any {
	to.OperationType, to.SourceRegister, to.Len = expr.PayloadWrite, register, uint32(len(value))
	return []expr.Any{&expr.Immediate{Register: register, Data: value}, &to}
}

// matchMasked compares the bits of mask at that offset with value.
func matchMasked(base expr.PayloadBase, offset uint32, mask []byte, op expr.CmpOp, value []byte) []expr.Any {
	size := uint32(len(mask))
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: size},
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: size, Mask: mask, Xor: make([]byte, size)},
		&expr.Cmp{Op: op, Register: register, Data: value},
	}
}
