package vip

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// A ruleID identifies a rule. Its handle alone does not: a rule that is replaced keeps its handle,
// and a table that is replaced hands out the same ones again.
type ruleID struct {
	table   nftables.TableFamily
	chain   string
	handle  uint64
	content string // the rule's expressions, as netlink encodes them
}

// intact reports whether the fence's rules are unchanged. It trusts a successful inspection for half
// of period, and then calls inspect. That reads nftables' change counter, which is cheap, and lists
// the rules only if the counter shows transactions other than the fence's own.
func (f *fence) intact() (bool, error) {
	if time.Since(f.checkedAt) < period/2 {
		return true, nil
	}
	return f.inspect()
}

func (f *fence) inspect() (bool, error) {
	if len(f.rules) != f.ruleCount {
		return false, nil // another program changed the tables before build could list their rules
	}
	gen, err := f.readGeneration()
	if err != nil {
		return false, err
	}
	if gen == f.generation+f.ownChanges {
		f.checkedAt = time.Now()
		return true, nil
	}
	rules, err := f.list()
	if err != nil || !slices.Equal(rules, f.rules) || !f.renewalRulesIntact() {
		return false, nil //nolint:nilerr // a table that can not be listed is not intact
	}
	f.generation, f.ownChanges, f.checkedAt = gen, 0, time.Now()
	return true, nil
}

func (f *fence) readGeneration() (uint32, error) {
	if err := f.dial(); err != nil {
		return 0, err
	}
	gen, err := f.quick.generation()
	if err != nil {
		f.disconnect()
		return 0, fmt.Errorf("ask nftables for its generation: %w", err)
	}
	return gen, nil
}

// renewalRulesIntact reports whether the rules for renewal by packets, if there are any, are
// unchanged.
func (f *fence) renewalRulesIntact() bool {
	if f.packets.rules == (renewalRules{}) {
		return true
	}
	rules, err := f.listRenewalRules()
	return err == nil && slices.Equal(rules, f.packets.listed)
}

func (f *fence) listRenewalRules() ([]ruleID, error) {
	return f.listChains([]nftables.Chain{
		{Name: renewalChain, Table: f.arp},
		{Name: renewalSetChain, Table: f.arp},
		{Name: renewalChain, Table: f.inet},
		{Name: renewalSetChain, Table: f.inet},
	})
}

// list finds the rules of the chains that build makes.
func (f *fence) list() ([]ruleID, error) {
	chains := []nftables.Chain{
		{Name: "answers", Table: f.arp},
		{Name: "in", Table: f.inet},
		{Name: "out", Table: f.inet},
	}
	if f.without.forwarding == nil {
		chains = append(
			chains,
			nftables.Chain{Name: "before_nat", Table: f.inet},
			nftables.Chain{Name: "after_nat", Table: f.inet},
		)
	}
	return f.listChains(chains)
}

func (f *fence) listChains(chains []nftables.Chain) ([]ruleID, error) {
	if err := f.dial(); err != nil {
		return nil, err
	}
	var found []ruleID
	for _, c := range chains {
		if err := f.limitRequest(); err != nil {
			return nil, err
		}
		rules, err := f.conn.GetRules(c.Table, &c)
		if err != nil {
			f.disconnect()
			return nil, fmt.Errorf("list rules of %s %s: %w", c.Table.Name, c.Name, err)
		}
		for _, r := range rules {
			var content []byte
			for _, e := range r.Exprs {
				b, err := expr.Marshal(byte(c.Table.Family), e)
				if err != nil {
					return nil, fmt.Errorf("read a rule of %s %s: %w", c.Table.Name, c.Name, err)
				}
				content = append(content, b...)
			}
			found = append(found, ruleID{c.Table.Family, c.Name, r.Handle, string(content)})
		}
	}
	return found, nil
}
