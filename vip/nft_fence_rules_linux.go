package vip

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pen/internal/host/neigh"
)

// addTables queues the tables, sets, chains and rules. AddSet errors are ignored: it rejects only
// anonymous and interval sets, and ours are neither.
func (f *fence) addTables(c *nftables.Conn) {
	f.ruleCount = 0
	for _, t := range []*nftables.Table{f.arp, f.inet} {
		// Add, delete, add replaces the table whether or not it exists.
		c.AddTable(t)
		c.DelTable(t)
		c.AddTable(t)
	}
	for _, s := range []*nftables.Set{f.answer4, f.answer6, f.pass4, f.pass6} {
		_ = c.AddSet(s, nil)
	}
	raw := nftables.ChainPriorityRaw
	const arpOut = 1 // NF_ARP_OUT
	answers := c.AddChain(&nftables.Chain{Name: "answers", Table: f.arp, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookRef(arpOut), Priority: nftables.ChainPriorityFilter})
	in := c.AddChain(&nftables.Chain{Name: "in", Table: f.inet, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: raw})
	out := c.AddChain(&nftables.Chain{Name: "out", Table: f.inet, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: raw})

	if !f.localOnly {
		f.addForwardingRules(c)
	}
	f.addPortRules(c, in)
	f.addRequestRules(c, answers, out)
	network, transport := expr.PayloadBaseNetworkHeader, expr.PayloadBaseTransportHeader
	for _, a := range f.addrs {
		if a.Is4() {
			f.addDropRule(c, answers, f.answer4, matchBytes(network, arpSender, a.AsSlice()))
			f.addDropRule(c, in, f.pass4, matchDestination(a))
			f.addDropRule(c, out, f.pass4, matchSource(a))
			continue
		}
		// Advertisements name the address as their target, and a solicitation tells
		// its sender's link layer address too.
		const targetAt = 8
		f.addDropRule(c, out, f.answer6, matchProtocol(unix.IPPROTO_ICMPV6), matchBytes(transport, 0, []byte{neigh.Advertisement}), matchBytes(transport, targetAt, a.AsSlice()))
		f.addDropRule(c, out, f.answer6, matchProtocol(unix.IPPROTO_ICMPV6), matchBytes(transport, 0, []byte{neigh.Solicitation}), matchSource(a))
		f.addDropRule(c, in, f.pass6, matchDestination(a))
		f.addDropRule(c, out, f.pass6, matchSource(a))
	}
}

// addDropRule adds the rule: drop what matches all, unless the last thing compared is
// an element of the set.
func (f *fence) addDropRule(c *nftables.Conn, chain *nftables.Chain, unless *nftables.Set, matches ...[]expr.Any) {
	exprs := slices.Concat(matches...)
	exprs = append(exprs,
		&expr.Lookup{SourceRegister: register, SetName: unless.Name, SetID: unless.ID, Invert: true},
		&expr.Verdict{Kind: expr.VerdictDrop})
	c.AddRule(&nftables.Rule{Table: chain.Table, Chain: chain, Exprs: exprs})
	f.ruleCount++
}

const register = 1

func matchBytes(base expr.PayloadBase, offset uint32, value []byte) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: register, Base: base, Offset: offset, Len: uint32(len(value))},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: value},
	}
}

func matchFamily(f byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: register},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{f}},
	}
}

func matchProtocol(p byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{p}},
	}
}
