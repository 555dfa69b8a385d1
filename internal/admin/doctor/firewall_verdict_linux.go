package doctor

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"pen/vip"
)

// firewallBlocks returns the listeners to which this machine's firewall drops new connections.
//
// It evaluates the nftables rules for a client's first packet. Rules of iptables-legacy are not seen.
func firewallBlocks(listeners []listener) (map[listener]block, error) {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, fmt.Errorf("read the packet filter: %w", err)
	}
	defer func() { _ = c.CloseLasting() }() // it was only read
	links := map[string]*net.Interface{}
	for _, l := range listeners {
		if links[l.link] != nil {
			continue
		}
		links[l.link], err = net.InterfaceByName(l.link)
		if err != nil {
			return nil, err
		}
	}
	tables, err := c.ListTables()
	if err != nil {
		return nil, fmt.Errorf("read the packet filter: %w", err)
	}
	chains, err := c.ListChains()
	if err != nil {
		return nil, fmt.Errorf("read the packet filter: %w", err)
	}
	all, states := map[listener]block{}, firstPacketStates(chains)
	w := ruleWalk{conn: c, chains: chains, rules: map[chainName][]*nftables.Rule{}, sets: map[chainName]sortedSet{}}
	for _, chain := range chains {
		input := chain.Hooknum != nil && *chain.Hooknum == *nftables.ChainHookInput && chain.Type == nftables.ChainTypeFilter
		if !input || strings.HasPrefix(chain.Table.Name, vip.TablePrefix) || isDormant(tables, chain.Table) {
			continue // our own fence, among others
		}
		for _, p := range listeners {
			if !filters(chain.Table.Family, p.Addr) {
				continue
			}
			b, err := w.blocks(chain, packetFacts{link: links[p.link], from: p.partner, Port: p.Port}, states)
			if err != nil {
				return nil, fmt.Errorf("read the packet filter: %w", err)
			}
			if b != nil && !all[p].certain() {
				all[p] = *b
			}
		}
	}
	return all, nil
}

// firstPacketStates returns the conntrack states that a client's first packet may have. A chain that
// runs before conntrack may exempt it with notrack, as is common on load balancers.
func firstPacketStates(chains []*nftables.Chain) []uint32 {
	if slices.ContainsFunc(chains, func(c *nftables.Chain) bool {
		return c.Hooknum != nil && *c.Hooknum == *nftables.ChainHookPrerouting && c.Priority != nil &&
			*c.Priority <= *nftables.ChainPriorityConntrack && !strings.HasPrefix(c.Table.Name, vip.TablePrefix)
	}) {
		return []uint32{expr.CtStateBitNEW, expr.CtStateBitUNTRACKED}
	}
	return []uint32{expr.CtStateBitNEW}
}

// isDormant reports whether a table is switched off.
func isDormant(all []*nftables.Table, t *nftables.Table) bool {
	return slices.ContainsFunc(all, func(o *nftables.Table) bool {
		return o.Name == t.Name && o.Family == t.Family && o.Flags&nftables.TableFlagDormant != 0
	})
}

var familyNames = map[nftables.TableFamily]string{nftables.TableFamilyINet: "inet", nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6"}

// filters reports whether tables of that family see packets to the address.
func filters(f nftables.TableFamily, a netip.Addr) bool {
	return f == nftables.TableFamilyINet || (f == nftables.TableFamilyIPv4 && a.Is4()) || (f == nftables.TableFamilyIPv6 && a.Is6())
}

const synFlag = 0x02

// packetFacts is what is known about a client's first packet.
type packetFacts struct {
	link  *net.Interface
	state uint32     // of conntrack, as a bit
	from  netip.Addr // invalid: unknown
	vip.Port
}

func (p packetFacts) protocol() byte {
	if p.UDP {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// meta returns the value that a meta expression would load, or nil if unknown.
func (p packetFacts) meta(k expr.MetaKey) []byte {
	switch k {
	case expr.MetaKeyL4PROTO:
		return []byte{p.protocol()}
	case expr.MetaKeyNFPROTO:
		if p.Addr.Is4() {
			return []byte{unix.NFPROTO_IPV4}
		}
		return []byte{unix.NFPROTO_IPV6}
	case expr.MetaKeyIIFNAME:
		name := make([]byte, unix.IFNAMSIZ)
		copy(name, p.link.Name)
		return name
	case expr.MetaKeyPKTTYPE:
		return []byte{unix.PACKET_HOST}
	case expr.MetaKeyIIF:
		return binary.NativeEndian.AppendUint32(nil, uint32(p.link.Index))
	}
	return nil
}

// payload returns the value that a payload expression would load, or nil if unknown.
func (p packetFacts) payload(e *expr.Payload) []byte {
	from, to, protocol := uint32(12), uint32(16), uint32(9)
	if p.Addr.Is6() {
		from, to, protocol = 8, 24, 6
	}
	switch {
	case e.Base == expr.PayloadBaseTransportHeader && e.Offset == 2 && e.Len == 2:
		return binary.BigEndian.AppendUint16(nil, p.Port.Port)
	case e.Base == expr.PayloadBaseTransportHeader && e.Offset == 13 && e.Len == 1 && !p.UDP:
		return []byte{synFlag}
	case e.Base == expr.PayloadBaseNetworkHeader && e.Offset == from && int(e.Len) <= len(p.from.AsSlice()):
		return p.from.AsSlice()[:e.Len]
	case e.Base == expr.PayloadBaseNetworkHeader && e.Offset == to && int(e.Len) <= len(p.Addr.AsSlice()):
		return p.Addr.AsSlice()[:e.Len]
	case e.Base == expr.PayloadBaseNetworkHeader && e.Offset == protocol && e.Len == 1:
		return []byte{p.protocol()}
	}
	return nil
}

// A packetVerdict is what a chain does with a packet, or a set of such verdicts.
type packetVerdict int

const (
	passed   packetVerdict = 1 << iota // no rule has decided
	accepted                           // also if something else decides, such as a queue
	dropped
)

// An outcome is the result of evaluating a firewall chain. Some rules are undecidable, for example
// because they depend on the client's address.
type outcome struct {
	usual  packetVerdict // the verdict if no undecidable rule matches
	others packetVerdict // all verdicts that undecidable rules can lead to
	doubt  string        // a chain in which an undecidable rule may save the packet
	path   []string      // the chains that lead to usual
}

type chainName struct {
	family       nftables.TableFamily
	table, chain string
}

type ruleWalk struct {
	conn   *nftables.Conn
	chains []*nftables.Chain
	rules  map[chainName][]*nftables.Rule
	sets   map[chainName]sortedSet // by the name of the set
}

// A sortedSet is a set or map with its elements in ascending order.
type sortedSet struct {
	*nftables.Set
	elements []nftables.SetElement
}

func (w *ruleWalk) rulesOf(c *nftables.Chain) (rules []*nftables.Rule, err error) {
	name := chainName{c.Table.Family, c.Table.Name, c.Name}
	rules, read := w.rules[name]
	if !read {
		if rules, err = w.conn.GetRules(c.Table, c); err == nil {
			w.rules[name] = rules
		}
	}
	return rules, err
}

// maxJumps is the kernel's limit on nested jumps.
const maxJumps = 16

// blocks returns nil unless a base chain usually drops the packet in each of these conntrack states.
func (w *ruleWalk) blocks(c *nftables.Chain, p packetFacts, states []uint32) (*block, error) {
	admitted := accepted | passed
	if c.Policy != nil && *c.Policy == nftables.ChainPolicyDrop {
		admitted = accepted
	}
	b := &block{chain: fmt.Sprintf("%s %s %s", familyNames[c.Table.Family], c.Table.Name, c.Name)}
	for _, p.state = range states {
		o, err := w.follow(c, p, 0)
		if err != nil || o.usual&admitted != 0 {
			return nil, err
		}
		b.path = o.path
		if o.others&admitted != 0 {
			b.doubt = cmp.Or(o.doubt, c.Name)
		}
	}
	return b, nil
}

func (w *ruleWalk) follow(c *nftables.Chain, p packetFacts, depth int) (outcome, error) {
	rules, err := w.rulesOf(c)
	if err != nil || depth > maxJumps {
		return outcome{usual: accepted}, err
	}
	o := outcome{path: []string{c.Name}}
	for _, r := range rules {
		matches, action, err := w.apply(r, p)
		if err != nil {
			return o, err
		}
		if matches == no || action == nil {
			continue
		}
		next, goesOn, err := w.act(c.Table, action, p, depth)
		if err != nil {
			return o, err
		}
		if matches == maybe {
			next, goesOn = outcome{others: next.usual | next.others, doubt: c.Name}, true
		}
		o.others |= next.others
		if next.others&^dropped != 0 {
			o.doubt = cmp.Or(o.doubt, next.doubt)
		}
		if o.usual == 0 {
			o.usual, o.path = next.usual, append(o.path, next.path...)
		} else {
			o.others |= next.usual
		}
		if !goesOn || o.usual == accepted {
			return o, nil
		}
	}
	if o.usual == 0 {
		o.usual = passed
	} else {
		o.others |= passed
	}
	return o, nil
}

// act returns how the verdict of a matching rule ends the rule's chain, and whether the packet may
// reach the next rule instead. If it usually does, usual is zero.
func (w *ruleWalk) act(t *nftables.Table, v *expr.Verdict, p packetFacts, depth int) (o outcome, goesOn bool, err error) {
	switch v.Kind {
	case expr.VerdictDrop:
		o.usual = dropped
	case expr.VerdictContinue, expr.VerdictBreak:
		goesOn = true
	case expr.VerdictReturn:
		o.usual = passed
	case expr.VerdictJump, expr.VerdictGoto:
		o, err = w.follow(&nftables.Chain{Table: t, Name: v.Chain}, p, depth+1)
		if v.Kind == expr.VerdictJump {
			goesOn = (o.usual|o.others)&passed != 0
			o.usual, o.others = o.usual&^passed, o.others&^passed
		}
	default:
		o.usual = accepted
	}
	return o, goesOn, err
}

type match int

const (
	yes match = iota
	no
	maybe
)

// apply returns whether the packet matches a rule, and the rule's verdict (nil if it has none).
func (w *ruleWalk) apply(r *nftables.Rule, p packetFacts) (m match, action *expr.Verdict, err error) {
	registers := map[uint32][]byte{}
	verdict := func(holds, known bool) {
		switch {
		case !known && m == yes:
			m = maybe
		case known && !holds:
			m = no
		}
	}
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Meta:
			if !e.SourceRegister {
				registers[e.Register] = p.meta(e.Key)
			}
		case *expr.Payload:
			registers[e.DestRegister] = p.payload(e)
		case *expr.Ct:
			registers[e.Register] = nil
			if e.Key == expr.CtKeySTATE {
				registers[e.Register] = binary.NativeEndian.AppendUint32(nil, p.state)
			} else if e.Key == expr.CtKeySTATUS && !w.mayTranslateTo(p) {
				registers[e.Register] = make([]byte, 4)
			}
		case *expr.Fib:
			registers[e.Register] = nil
			if e.ResultADDRTYPE && e.FlagDADDR && !e.FlagPRESENT {
				registers[e.Register] = binary.NativeEndian.AppendUint32(nil, unix.RTN_LOCAL)
			}
		case *expr.Bitwise:
			registers[e.DestRegister] = masked(registers[e.SourceRegister], e)
		case *expr.Cmp:
			got := registers[e.Register]
			verdict(compare(got, e))
			if e.Op == expr.CmpOpEq || e.Op == expr.CmpOpNeq {
				// The library omits expressions that it does not know, and one of them may load this
				// register next. Only a range compares one value twice.
				delete(registers, e.Register)
			}
		case *expr.Range:
			got := registers[e.Register]
			inside := bytes.Compare(got, e.FromData) >= 0 && bytes.Compare(got, e.ToData) <= 0
			verdict(inside == (e.Op == expr.CmpOpEq), got != nil)
			delete(registers, e.Register)
		case *expr.Lookup:
			found, known, err := w.element(r.Table, e, registers[e.SourceRegister])
			if err != nil {
				return no, nil, err
			}
			verdict((found != nil) != e.Invert, known)
			delete(registers, e.SourceRegister)
			if e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
				action = mappedVerdict(found)
			} else if e.IsDestRegSet {
				delete(registers, e.DestRegister)
			}
		case *expr.Match:
			verdict(w.matchesXT(e, p))
		case *expr.Verdict:
			action = e
		case *expr.Reject:
			action = &expr.Verdict{Kind: expr.VerdictDrop}
		case *expr.Target:
			switch e.Name {
			case "REJECT":
				action = &expr.Verdict{Kind: expr.VerdictDrop}
			case "NFQUEUE", "SYNPROXY":
				action = &expr.Verdict{Kind: expr.VerdictAccept}
			default:
				return no, nil, nil // LOG and the like
			}
		case *expr.Queue, *expr.SynProxy: // something else decides
			action = &expr.Verdict{Kind: expr.VerdictAccept}
		case *expr.Counter, *expr.Log:
		default:
			clear(registers) // it may have loaded any of them
			verdict(false, false)
		}
	}
	return m, action, nil
}

func masked(b []byte, e *expr.Bitwise) []byte {
	if b == nil || len(b) != len(e.Mask) || len(b) != len(e.Xor) {
		return nil
	}
	out := make([]byte, len(b))
	for i := range b {
		out[i] = b[i]&e.Mask[i] ^ e.Xor[i]
	}
	return out
}

func compare(got []byte, e *expr.Cmp) (holds, known bool) {
	if got == nil || len(got) < len(e.Data) {
		return false, false
	}
	c := bytes.Compare(got[:len(e.Data)], e.Data) // interface names may be matched by prefix
	switch e.Op {
	case expr.CmpOpEq:
		return c == 0, true
	case expr.CmpOpNeq:
		return c != 0, true
	case expr.CmpOpLt:
		return c < 0, true
	case expr.CmpOpLte:
		return c <= 0, true
	case expr.CmpOpGt:
		return c > 0, true
	}
	return c >= 0, true
}

// element looks key up in a set or map, and returns nil if it is absent. An interval set stores the
// start and the end of each interval as separate elements. The result is unknown if key is, or if it
// is only the first part of a concatenation, or if the set has a catch-all element.
func (w *ruleWalk) element(t *nftables.Table, e *expr.Lookup, key []byte) (found *nftables.SetElement, known bool, err error) {
	if key == nil {
		return nil, false, nil
	}
	set, err := w.setOf(t, e.SetName)
	all := set.elements
	if err != nil || slices.ContainsFunc(all, func(o nftables.SetElement) bool { return len(o.Key) != len(key) }) {
		return nil, false, err
	}
	for i := range all {
		switch c := bytes.Compare(all[i].Key, key); {
		case c > 0:
			return found, true, nil
		case c == 0 && !all[i].IntervalEnd:
			return &all[i], true, nil
		case all[i].IntervalEnd:
			found = nil
		case set.Interval:
			found = &all[i]
		}
	}
	return found, true, nil
}

// setOf reads a set once, since thousands of ports may be looked up in it.
func (w *ruleWalk) setOf(t *nftables.Table, name string) (s sortedSet, err error) {
	key := chainName{t.Family, t.Name, name}
	if s, known := w.sets[key]; known {
		return s, nil
	}
	s.Set, err = w.conn.GetSetByName(t, name)
	if err != nil {
		return s, err
	}
	s.elements, err = w.conn.GetSetElements(s.Set)
	if err != nil {
		return s, err
	}
	slices.SortFunc(s.elements, func(a, b nftables.SetElement) int {
		endFirst := 1 // an interval may begin where another ends
		if a.IntervalEnd {
			endFirst = -1
		}
		return cmp.Or(bytes.Compare(a.Key, b.Key), endFirst)
	})
	w.sets[key] = s
	return s, nil
}

// mappedVerdict returns the verdict in an element of a verdict map, which the library leaves
// encoded. An unknown one accepts.
func mappedVerdict(e *nftables.SetElement) *expr.Verdict {
	v := &expr.Verdict{Kind: expr.VerdictAccept}
	if e == nil {
		return v
	}
	attributes, err := netlink.NewAttributeDecoder(e.Val)
	if err != nil {
		return v
	}
	attributes.ByteOrder = binary.BigEndian
	for attributes.Next() {
		switch attributes.Type() {
		case unix.NFTA_VERDICT_CODE:
			v.Kind = expr.VerdictKind(attributes.Int32())
		case unix.NFTA_VERDICT_CHAIN:
			v.Chain = attributes.String()
		}
	}
	return v
}
