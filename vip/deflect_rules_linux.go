package vip

import (
	"encoding/binary"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The nftables table of a deflection, for IPv4. "An address" is a virtual address, and "the mark" is the
// bit keptMark of the packet mark.
//
//	chain arriving { hook prerouting; to an address: goto classify }
//	chain leaving { hook output; from an address: add to flows4_0; to an address: goto classify }
//	chain classify {
//		clear the mark
//		TTL 1, as forwarded by the holder, or from an address: goto chain_0
//		SYN: delete from flows4_0
//		in flows4_0 or ports4_0, an ICMP error about such a flow, or its fragment: goto chain_0
//	}
//	chain chain_0 { a fragment: add to noted4_0; set the mark }
//	chain delivered { hook input; to an address: goto admit }
//	chain admit { marked: clear the mark, accept; SYN, or anything once the sets are complete: drop }

const (
	keptFlows ruleGroup = 0

	arrivingChain, leavingChain, deliveredChain, admitChain = "arriving", "leaving", "delivered", "admit"
	// These are the priorities of the chains that set and clear the packet mark keptMark. It is set
	// after NAT and after the host's own packet marks, and cleared before the host's input rules.
	markPriority, unmarkPriority = 500, -500
)

// addDeflectionTable queues the deflection's table with its sets and chains.
func (t ownedTable) addDeflectionTable() {
	t.create()
	t.addBaseChain(arrivingChain, "filter", unix.NF_INET_PRE_ROUTING, markPriority, "")
	t.addBaseChain(leavingChain, "route", unix.NF_INET_LOCAL_OUT, markPriority, "")
	t.addBaseChain(deliveredChain, "filter", unix.NF_INET_LOCAL_IN, unmarkPriority, "")
	t.addChain(classifyChain)
	t.addChain(quotedChain)
	t.addChain(admitChain)
	t.addSet(talkingSet, setKind{key: []keyField{protocolField}, dynamic: true, limit: 256})
	t.addChain(keptFlows.chain())
	for _, f := range t.families() {
		t.addSet(keptFlows.flows(f.version), setKind{key: f.flowKey(), dynamic: true, limit: maxForwarded})
		t.addSet(keptFlows.ports(f.version), setKind{key: f.flowKey()[:portFields]})
		t.addSet(keptFlows.noted(f.version), f.datagramSet())
		t.addRule(keptFlows.chain(), f.loadDatagram(f.hasMoreFragments), addKeyTo(keptFlows.noted(f.version)))
	}
	t.addRule(keptFlows.chain(), setKeptMark(keptMark))
}

// setDeflectionRules queues the replacement of the deflection's rules that depend on the addresses
// and on whether all kept flows are known.
func (t ownedTable) setDeflectionRules(s *deflectionStage) {
	for _, chain := range []string{arrivingChain, leavingChain, deliveredChain, classifyChain, admitChain} {
		t.flushChain(chain)
	}
	t.addRule(classifyChain, setKeptMark(0)) // the host may use the same bit of the packet mark
	keep := goTo(keptFlows.chain())
	for _, a := range s.addrs {
		t.addTalkingRules(a)
		f := ipFamilies[b2i(a.Is6())]
		t.addRule(leavingChain, matchSource(a), f.loadLeavingFlow(), addKeyTo(keptFlows.flows(f.version)))
		t.addRule(classifyChain, matchSource(a), keep)
	}
	for _, a := range s.addrs {
		t.addRule(arrivingChain, matchDestination(a), goTo(classifyChain))
		t.addRule(leavingChain, matchDestination(a), goTo(classifyChain))
		t.addRule(deliveredChain, matchDestination(a), goTo(admitChain))
	}
	for _, f := range t.families() {
		const opDelete = 2 // NFT_DYNSET_OP_DELETE
		forget := &expr.Dynset{SrcRegKey: keyRegister, SetName: keptFlows.flows(f.version), Operation: opDelete}
		t.addRule(classifyChain, f.match, matchBytes(expr.PayloadBaseNetworkHeader, f.hopsAt, []byte{1}), keep)
		t.addRule(classifyChain, matchSYN(), f.loadFlow(flowFields), []expr.Any{forget})
	}
	t.beginClassification()
	t.addClassification(keptFlows)

	marked := &expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: make([]byte, 4)}
	t.addRule(admitChain,
		append(loadMark(keptMark, 0), marked),
		setKeptMark(0),
		[]expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}},
	)
	// Drop the packets without keptMark: only SYNs at first, and all once it is known which
	// connections stay on this node. A SYN that passed would leave a conntrack entry, and that entry
	// would exempt its retransmission from masquerading. Other packets without keptMark get here while
	// an address is being added again, after the holder's permission to drain came late.
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	if s.complete {
		t.addRule(admitChain, drop)
	} else {
		t.addRule(admitChain, matchSYN(), drop)
	}
}

// loadLeavingFlow loads the flow key of a packet that this node sends: the source is the local end.
// loadFlow does the same for an arriving packet.
func (f ipFamily) loadLeavingFlow() []expr.Any {
	network, transport := expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	r, size := keyRegisters(f.flowKey()), f.address.size
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: r[0]},
		load(r[1], network, f.sourceAt, size),
		load(r[2], transport, 0, 2),
		load(r[3], network, f.sourceAt+size, size),
		load(r[4], transport, 2, 2),
	}
}

// loadMark loads (packet mark & mask) ^ xor into the register.
func loadMark(mask, xor uint32) []expr.Any {
	word := func(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: register},
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 4, Mask: word(mask), Xor: word(xor)},
	}
}

// setKeptMark sets the keptMark bit of the packet mark to value, which is keptMark or 0.
func setKeptMark(value uint32) []expr.Any {
	return slices.Concat(
		loadMark(^uint32(keptMark), value),
		[]expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: register}},
	)
}
