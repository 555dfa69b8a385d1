package vip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

const arpOut = 1 // NF_ARP_OUT

// Offsets in an ARP packet.
const arpOperation, arpSender, arpTarget = 6, 14, 24

// A neighbourRule is about ARP or neighbour discovery packets that would reveal our MAC for a virtual
// address. Its match leaves that address in the register.
type neighbourRule struct {
	six           bool
	match, action []expr.Any
}

// neighbourRules returns the rules that apply while this node must not answer.
func neighbourRules(addrs []netip.Addr, placements []placement) (rules []neighbourRule) {
	for _, p := range placements {
		rules = append(rules, requestRules(p)...)
	}
	transport, drop := expr.PayloadBaseTransportHeader, []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	for _, a := range addrs {
		if a.Is4() {
			rules = append(rules, neighbourRule{false, matchBytes(expr.PayloadBaseNetworkHeader, arpSender, a.AsSlice()), drop})
			continue
		}
		// Advertisements name the address as their target, and a solicitation tells its sender's link
		// layer address too.
		const targetAt = 8
		advertises := slices.Concat(
			matchProtocol(unix.IPPROTO_ICMPV6),
			matchBytes(transport, 0, []byte{neigh.Advertisement}),
			matchBytes(transport, targetAt, a.AsSlice()),
		)
		rules = append(
			rules,
			neighbourRule{true, slices.Concat(matchFamily(unix.NFPROTO_IPV6), advertises, loadConstant(a)), drop},
			neighbourRule{true, matchSolicitationFrom(a), drop},
		)
	}
	return rules
}

// loadConstant loads the IPv6 address a into the register, as `ip6 saddr & :: | a`. It is used instead
// of loading an advertisement's target: older versions of nft list the target as an integer, and then
// refuse to look that up in a set of addresses.
func loadConstant(a netip.Addr) []expr.Any {
	const sourceAt, size = 8, 16
	return []expr.Any{
		load(register, expr.PayloadBaseNetworkHeader, sourceAt, size),
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: size, Mask: make([]byte, size), Xor: a.AsSlice()},
	}
}

func matchSolicitationFrom(a netip.Addr) []expr.Any {
	return slices.Concat(
		matchProtocol(unix.IPPROTO_ICMPV6),
		matchBytes(expr.PayloadBaseTransportHeader, 0, []byte{neigh.Solicitation}),
		matchSource(a),
	)
}

// requestRules returns the rules that let a draining node find its neighbours. The kernel sends an ARP
// request or solicitation from the source of the waiting packet, which is the virtual address. These
// rules replace that sender with a non-virtual address of the interface, or in IPv4 with 0.0.0.0 if
// none is suitable.
func requestRules(p placement) (rules []neighbourRule) {
	if p.addr.Is6() {
		if !p.own.IsValid() {
			return nil
		}
		return []neighbourRule{{true, matchSolicitationFrom(p.addr), replaceSolicitationSource(p.addr, p.own)}}
	}
	network := expr.PayloadBaseNetworkHeader
	askAs := func(sender netip.Addr, targets []expr.Any) {
		match := slices.Concat(matchARPRequest(), targets, matchBytes(network, arpSender, p.addr.AsSlice()))
		rules = append(rules, neighbourRule{false, match, setBytes(expr.Payload{Base: network, Offset: arpSender}, sender.AsSlice())})
	}
	// A neighbour may ignore a sender outside its subnet, but must answer a probe (RFC 5227 2.5).
	sender := netip.IPv4Unspecified()
	if p.own.IsValid() {
		if p.foreign.IsValid() {
			askAs(sender, matchMasked(
				network,
				arpTarget,
				net.CIDRMask(p.foreign.Bits(), 32),
				expr.CmpOpEq,
				p.foreign.Addr().AsSlice(),
			))
		}
		sender = p.own
	}
	// The kernel's own gratuitous ARP (arp_notify) asks nothing, and is left to be dropped.
	askAs(sender, []expr.Any{
		load(register, network, arpTarget, 4),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: p.addr.AsSlice()},
	})
	return rules
}

// probeFromOutside turns the ARP requests for a subnet into probes, if their sender is outside it.
// While a draining node routes a virtual address to the holder (see Deflect), the kernel does not use
// that address as the sender, so requestRules miss these requests.
func probeFromOutside(subnet netip.Prefix) []expr.Any {
	network, mask, first := expr.PayloadBaseNetworkHeader, net.CIDRMask(subnet.Bits(), 32), subnet.Addr().AsSlice()
	return slices.Concat(
		matchARPRequest(),
		matchMasked(network, arpTarget, mask, expr.CmpOpEq, first),
		matchMasked(network, arpSender, mask, expr.CmpOpNeq, first),
		setBytes(expr.Payload{Base: network, Offset: arpSender}, netip.IPv4Unspecified().AsSlice()),
	)
}

func matchARPRequest() []expr.Any {
	return matchBytes(expr.PayloadBaseNetworkHeader, arpOperation, []byte{0, 1})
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
	summed.CsumType = expr.CsumTypeInet
	summed.CsumOffset = checksumAt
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
