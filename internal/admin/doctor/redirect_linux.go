package doctor

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// maxNATChains bounds the search for redirects: kube-proxy has a chain for each endpoint.
const maxNATChains = 256

// redirects returns the rules of nftables and iptables-nft that redirect arriving packets to a
// fixed port.
func redirects() (all []redirect, err error) {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.CloseLasting() }() // it was only read
	chains, err := c.ListChains()
	if err != nil {
		return nil, err
	}
	chains = slices.DeleteFunc(chains, func(c *nftables.Chain) bool {
		return c.Type != nftables.ChainTypeNAT || *c.Hooknum != *nftables.ChainHookPrerouting || !filters(c.Table.Family, netip.IPv4Unspecified())
	})
	for i := 0; i < min(len(chains), maxNATChains); i++ {
		table := chains[i].Table
		rules, err := c.GetRules(table, chains[i])
		if err != nil {
			return nil, err
		}
		for _, r := range rules {
			port, next := natAction(r)
			found := redirect{fmt.Sprintf("%s %s %s", familyNames[table.Family], table.Name, chains[i].Name), port}
			if port != 0 && !slices.Contains(all, found) {
				all = append(all, found)
			}
			if next != "" {
				chains = append(chains, &nftables.Chain{Table: table, Name: next})
			}
		}
	}
	return all, nil
}

// natAction returns the port to which a rule redirects, or the chain to which it jumps.
func natAction(r *nftables.Rule) (port uint16, chain string) {
	registers := map[uint32][]byte{}
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Immediate:
			registers[e.Register] = e.Data
		case *expr.Redir:
			if b := registers[e.RegisterProtoMin]; len(b) >= 2 {
				port = binary.BigEndian.Uint16(b)
			}
		case *expr.Target:
			if to, ok := e.Info.(*xt.NatIPv4MultiRangeCompat); ok && e.Name == "REDIRECT" && len(*to) > 0 {
				port = (*to)[0].MinPort
			}
		case *expr.Verdict:
			chain = e.Chain
		}
	}
	return port, chain
}
