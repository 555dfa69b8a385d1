package vip

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
)

// The forwarding table, with one draining node and a settlement (see Settle), for IPv4:
//
//	chain from_2 { hook ingress of interface 2; for our MAC, TTL above 1: goto classify }
//	chain classify {
//		an ICMP error: goto quoted
//		in flows4_1 or ports4_1: goto chain_1
//		a later fragment in noted4_1: goto chain_1
//		in ports4_2: goto chain_2
//	}
//	chain quoted { the quoted packet is in flows4_1 or ports4_1: goto chain_1 }
//	chain chain_1 { a fragment: add to noted4_1; set TTL 1 and the node's MAC; fwd }
//	chain chain_2 { in flows4_2: accept; SYN: add to noted4_2; SYN or in noted4_2: accept; goto chain_1 }

const (
	classifyChain, quotedChain = "classify", "quoted"
	// ingressPriority lets the operator's own ingress chains drop packets first.
	ingressPriority = 500
	// fragmentTimeout is how long a datagram's key is remembered, so that its later fragments go the
	// same way as its first.
	fragmentTimeout = 2 * time.Second
)

// An ipFamily is what the rules need to know of IPv4 or IPv6.
type ipFamily struct {
	version                         int
	etherType                       uint16
	nfproto                         byte
	match                           []expr.Any // matches this family's packets; set by ownedTable.families
	address                         keyField
	headerSize                      uint32
	protocolAt, hopsAt, sourceAt    uint32
	icmp                            byte
	isICMPError                     expr.Any                 // compares the ICMP type in the register
	loadFragmentID                  func(to uint32) expr.Any // loads the fragment id into register to, and clobbers to-1
	hasMoreFragments, laterFragment []expr.Any
	setOneHop                       []expr.Any
}

var (
	protocolField = keyField{1, 12} // inet_proto
	portField     = keyField{2, 13} // inet_service
	fragmentField = keyField{4, 19} // typed as a packet mark, since nft has no name for a plain integer

	ipFamilies = []ipFamily{{
		version:    4,
		etherType:  unix.ETH_P_IP,
		nfproto:    unix.NFPROTO_IPV4,
		address:    keyField{4, 7},
		headerSize: 20,
		protocolAt: 9,
		hopsAt:     8,
		sourceAt:   12,
		icmp:       unix.IPPROTO_ICMP,
		// Only "destination unreachable" counts: other ICMP errors hardly affect an established
		// socket.
		isICMPError:      &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{3}},
		loadFragmentID:   func(to uint32) expr.Any { return loadUnlisted(to, expr.PayloadBaseNetworkHeader, 4, 2) },
		hasMoreFragments: matchMasked(expr.PayloadBaseNetworkHeader, 6, []byte{0x20, 0}, expr.CmpOpNeq, []byte{0, 0}),
		laterFragment:    matchMasked(expr.PayloadBaseNetworkHeader, 6, []byte{0x1f, 0xff}, expr.CmpOpNeq, []byte{0, 0}),
		setOneHop: []expr.Any{ // loads the TTL with the protocol, since the checksum is updated in words
			load(register, expr.PayloadBaseNetworkHeader, 8, 2),
			&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{1, 0}},
			&expr.Payload{
				OperationType:  expr.PayloadWrite,
				SourceRegister: register,
				Base:           expr.PayloadBaseNetworkHeader,
				Offset:         8,
				Len:            2,
				CsumType:       expr.CsumTypeInet,
				CsumOffset:     10,
			},
		},
	}, {
		version:     6,
		etherType:   unix.ETH_P_IPV6,
		nfproto:     unix.NFPROTO_IPV6,
		address:     keyField{16, 8},
		headerSize:  40,
		protocolAt:  6,
		hopsAt:      7,
		sourceAt:    8,
		icmp:        unix.IPPROTO_ICMPV6,
		isICMPError: &expr.Range{Op: expr.CmpOpEq, Register: register, FromData: []byte{1}, ToData: []byte{4}},
		// Loading the identification matches only packets that have a fragment header.
		loadFragmentID: func(to uint32) expr.Any {
			return &expr.Exthdr{DestRegister: to - 1, Op: expr.ExthdrOpIpv6, Type: unix.IPPROTO_FRAGMENT, Offset: 0, Len: 8}
		},
		setOneHop: setBytes(expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: 7}, []byte{1}),
	}}
)

func load(to uint32, base expr.PayloadBase, offset, size uint32) expr.Any {
	return &expr.Payload{DestRegister: to, Base: base, Offset: offset, Len: size}
}

// loadUnlisted is like load, but hides the load from nft's listing of the rule. nft takes a packet
// field without a type for an integer, and refuses a saved ruleset that has such a field in the key of
// a typed set. So the caller first loads a field of the right type into the register, which is what
// nft lists. loadUnlisted overwrites it with a load that begins one register earlier. Because that
// clobbers the earlier register, such a key is loaded from its last field to its first.
func loadUnlisted(to uint32, base expr.PayloadBase, offset, size uint32) expr.Any {
	return load(to-1, base, offset-4, size+4)
}

func matchMeta(key expr.MetaKey, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: key, Register: register},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value},
	}
}

// matchInterface matches the packets that arrived on the interface of that name. It does not match by
// index: nft would save the index as a name, and refuse to load that ruleset at boot, before a bridge
// or VLAN of that name exists.
func matchInterface(name string) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return matchMeta(expr.MetaKeyIIFNAME, padded)
}

// families returns IPv4 and IPv6, each with the match that a rule in this table needs before nft
// can list the fields of that family's header.
func (t ownedTable) families() []ipFamily {
	all := slices.Clone(ipFamilies)
	for i, f := range all {
		all[i].match = matchFamily(f.nfproto)
		if t.family == unix.NFPROTO_NETDEV {
			all[i].match = matchMeta(expr.MetaKeyPROTOCOL, binary.BigEndian.AppendUint16(nil, f.etherType))
		}
	}
	return all
}

// A flow's key is its protocol, local address and port, and remote address and port. The key of a
// whole port has only the first three fields.
const flowFields, portFields = 5, 3

func (f ipFamily) flowKey() []keyField {
	return []keyField{protocolField, f.address, portField, f.address, portField}
}

func appendFlowKey(b []byte, f inet.Flow) []byte {
	protocol := byte(unix.IPPROTO_TCP)
	if f.UDP {
		protocol = unix.IPPROTO_UDP
	}
	b, _ = f.Local.Addr().AppendBinary(append(b, protocol, 0, 0, 0))
	b = append(binary.BigEndian.AppendUint16(b, f.Local.Port()), 0, 0)
	if f.Remote.IsValid() {
		b, _ = f.Remote.Addr().AppendBinary(b)
		b = append(binary.BigEndian.AppendUint16(b, f.Remote.Port()), 0, 0)
	}
	return b
}

// keyRegister is the nftables register at which a set's key begins. It leaves the register before
// it free for loadUnlisted.
const keyRegister = unix.NFT_REG32_01

// keyRegisters returns the register of each field of a key.
func keyRegisters(key []keyField) (registers []uint32) {
	next := uint32(keyRegister)
	for _, f := range key {
		registers = append(registers, next)
		next += f.padded() / 4
	}
	return registers
}

// loadFlow loads the flow key of an arriving packet, or with portFields only its first fields.
func (f ipFamily) loadFlow(fields int) []expr.Any {
	network, transport := expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	r, size := keyRegisters(f.flowKey()), f.address.size
	return slices.Concat(f.match, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r[0]},
		load(r[1], network, f.sourceAt+size, size),
		load(r[2], transport, 2, 2),
		load(r[3], network, f.sourceAt, size),
		load(r[4], transport, 0, 2),
	}[:fields])
}

// loadQuotedFlow is loadFlow for the packet that an ICMP error quotes. The draining node has sent
// it, so it has no options or extension headers.
func (f ipFamily) loadQuotedFlow(fields int) []expr.Any {
	const quoteAt, transport = 8, expr.PayloadBaseTransportHeader
	key, listed := f.flowKey(), f.loadLeavingFlow()
	offsets := []uint32{f.protocolAt, f.sourceAt, f.headerSize, f.sourceAt + f.address.size, f.headerSize + 2}
	all := slices.Clone(f.match)
	for i, r := range slices.Backward(keyRegisters(key[:fields])) {
		all = append(all, listed[i], loadUnlisted(r, transport, quoteAt+offsets[i], key[i].size))
	}
	return all
}

func (f ipFamily) datagramKey() []keyField { return []keyField{f.address, f.address, fragmentField} }

func (f ipFamily) datagramSet() setKind {
	return setKind{key: f.datagramKey(), dynamic: true, timeout: fragmentTimeout}
}

// loadDatagram loads the key that the fragments of a datagram share, if the packet meets condition.
func (f ipFamily) loadDatagram(condition []expr.Any) []expr.Any {
	r, size := keyRegisters(f.datagramKey()), f.address.size
	return slices.Concat(f.match, condition, []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: r[2]},
		f.loadFragmentID(r[2]),
		load(r[0], expr.PayloadBaseNetworkHeader, f.sourceAt, size),
		load(r[1], expr.PayloadBaseNetworkHeader, f.sourceAt+size, size),
	})
}

// matchSYN matches the first packet of a TCP connection.
func matchSYN() []expr.Any {
	const flagsAt, syn, ack = 13, 0x02, 0x10
	return slices.Concat(
		matchProtocol(unix.IPPROTO_TCP),
		matchMasked(expr.PayloadBaseTransportHeader, flagsAt, []byte{syn | ack}, expr.CmpOpEq, []byte{syn}),
	)
}

func keyIn(set string) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: keyRegister, SetName: set}}
}

func addKeyTo(set string) []expr.Any {
	return []expr.Any{&expr.Dynset{SrcRegKey: keyRegister, SetName: set, Operation: unix.NFT_DYNSET_OP_UPDATE}}
}

func goTo(chain string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}}
}

// A ruleGroup numbers an nftables chain and its sets: those of one draining node, of one call of
// Settle, or of the connections that a deflection keeps on this node.
type ruleGroup int

func (g ruleGroup) chain() string            { return fmt.Sprintf("chain_%d", g) }
func (g ruleGroup) flows(version int) string { return fmt.Sprintf("flows%d_%d", version, g) }
func (g ruleGroup) ports(version int) string { return fmt.Sprintf("ports%d_%d", version, g) }
func (g ruleGroup) noted(version int) string { return fmt.Sprintf("noted%d_%d", version, g) }

// A listSet is a set of flows, or of whole ports, of one family.
type listSet struct {
	name           string
	six, hasRemote bool
}

func (g ruleGroup) listSets() []listSet {
	return []listSet{
		{g.flows(4), false, true},
		{g.ports(4), false, false},
		{g.flows(6), true, true},
		{g.ports(6), true, false},
	}
}

func (s listSet) holds(f inet.Flow) bool {
	return f.Local.Addr().Is6() == s.six && f.Remote.IsValid() == s.hasRemote
}

// keysOf yields the keys of those flows that belong in the set. Each key is overwritten by the next.
func (s listSet) keysOf(flows []inet.Flow) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var key []byte
		for _, f := range flows {
			if !s.holds(f) {
				continue
			}
			if key = appendFlowKey(key[:0], f); !yield(key) {
				return
			}
		}
	}
}

// addForwardingTable queues the forwarding table, with an ingress chain for each interface in
// placements, and with classifyChain and quotedChain, both empty.
func (t ownedTable) addForwardingTable(placements []placement) {
	t.create()
	t.addChain(classifyChain)
	t.addChain(quotedChain)
	t.moveHooks(nil, placements)
}

// moveHooks queues the deletion of the ingress chains of the interfaces in from, and the creation
// of chains for the interfaces in to. An interface that is in both keeps its chain.
func (t ownedTable) moveHooks(from, to []placement) {
	chainOf := func(p placement) string { return fmt.Sprint("from_", p.index) }
	lacks := func(all []placement, p placement) bool {
		return !slices.ContainsFunc(all, func(o placement) bool { return o.index == p.index && o.name == p.name })
	}
	for _, p := range interfacesOf(from) {
		if lacks(to, p) {
			t.deleteChain(chainOf(p))
		}
	}
	for _, p := range interfacesOf(to) {
		if !lacks(from, p) {
			continue
		}
		t.addBaseChain(chainOf(p), "filter", unix.NF_NETDEV_INGRESS, ingressPriority, p.name)
		for _, f := range t.families() {
			t.addRule(chainOf(p), matchMeta(expr.MetaKeyPKTTYPE, []byte{unix.PACKET_HOST}), f.match, []expr.Any{
				load(register, expr.PayloadBaseNetworkHeader, f.hopsAt, 1),
				&expr.Cmp{Op: expr.CmpOpGt, Register: register, Data: []byte{1}},
			}, goTo(classifyChain))
		}
	}
}

func (t ownedTable) addGroup(g ruleGroup, noted func(ipFamily) setKind) {
	t.addChain(g.chain())
	for _, f := range t.families() {
		t.addSet(g.flows(f.version), setKind{key: f.flowKey()})
		t.addSet(g.ports(f.version), setKind{key: f.flowKey()[:portFields]})
		t.addSet(g.noted(f.version), noted(f))
	}
}

// deleteGroup deletes a group to which no other rule refers.
func (t ownedTable) deleteGroup(g ruleGroup) {
	t.deleteChain(g.chain())
	for _, f := range t.families() {
		t.deleteSet(g.flows(f.version))
		t.deleteSet(g.ports(f.version))
		t.deleteSet(g.noted(f.version))
	}
}

// addNode queues the group of a draining node, with empty sets.
func (t ownedTable) addNode(n *drainingNode, placements []placement) {
	t.addGroup(n.group, ipFamily.datagramSet)
	t.addNodeRules(n, placements)
}

// addNodeRules queues the rules that send a packet to a draining node. The packet leaves by the
// interface on which it came, so that the node's reverse path filter sees what it saw as the
// holder.
func (t ownedTable) addNodeRules(n *drainingNode, placements []placement) {
	chain := n.group.chain()
	for _, f := range t.families() {
		t.addRule(chain, f.loadDatagram(f.hasMoreFragments), addKeyTo(n.group.noted(f.version)))
	}
	for _, hop := range hopsTo(n.to, placements) {
		for _, f := range t.families() {
			t.addForwardRule(chain, matchInterface(hop.from.name), f.match, f.setOneHop,
				setBytes(expr.Payload{Base: expr.PayloadBaseLLHeader, Offset: 0}, hop.to.MAC),
				setBytes(expr.Payload{Base: expr.PayloadBaseLLHeader, Offset: 6}, hop.from.mac[:]))
		}
	}
}

// addSettlement queues the rule group for a call of Settle, with empty sets.
func (t ownedTable) addSettlement(s *settlement) {
	t.addGroup(s.group, func(f ipFamily) setKind { return setKind{key: f.flowKey(), dynamic: true} })
	chain, accept := s.group.chain(), []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	for _, f := range t.families() {
		t.addRule(chain, f.loadFlow(flowFields), keyIn(s.group.flows(f.version)), accept)
		t.addRule(chain, matchSYN(), f.loadFlow(flowFields), addKeyTo(s.group.noted(f.version)))
		t.addRule(chain, f.loadFlow(flowFields), keyIn(s.group.noted(f.version)), accept)
	}
	// A SYN stays on this node, even if the set of new connections had no room for its flow.
	t.addRule(chain, matchSYN(), accept)
	t.addRule(chain, goTo(s.node.group.chain()))
}

// setClassification replaces the rules of classifyChain and quotedChain. s may be nil.
func (t ownedTable) setClassification(nodes []*drainingNode, s *settlement) {
	t.flushChain(classifyChain)
	t.beginClassification()
	for _, n := range nodes {
		t.addClassification(n.group)
	}
	if s != nil {
		for _, f := range t.families() {
			t.addRule(classifyChain, f.loadFlow(portFields), keyIn(s.group.ports(f.version)), goTo(s.group.chain()))
		}
	}
}

// beginClassification empties quotedChain, and sends ICMP errors there.
func (t ownedTable) beginClassification() {
	t.flushChain(quotedChain)
	for _, f := range t.families() {
		isError := []expr.Any{load(register, expr.PayloadBaseTransportHeader, 0, 1), f.isICMPError}
		t.addRule(classifyChain, f.match, matchProtocol(f.icmp), isError, goTo(quotedChain))
	}
}

// addClassification sends the packets of a group's flows to the group's chain.
func (t ownedTable) addClassification(g ruleGroup) {
	to := goTo(g.chain())
	for _, f := range t.families() {
		t.addRule(classifyChain, f.loadFlow(flowFields), keyIn(g.flows(f.version)), to)
		t.addRule(classifyChain, f.loadFlow(portFields), keyIn(g.ports(f.version)), to)
		t.addRule(quotedChain, f.loadQuotedFlow(flowFields), keyIn(g.flows(f.version)), to)
		t.addRule(quotedChain, f.loadQuotedFlow(portFields), keyIn(g.ports(f.version)), to)
		t.addRule(classifyChain, f.loadDatagram(f.laterFragment), keyIn(g.noted(f.version)), to)
	}
}
