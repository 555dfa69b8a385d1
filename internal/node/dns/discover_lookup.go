package dns

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"pen/internal/base/dnssearch"
	"pen/internal/config"
	"pen/state"
)

// maxTargetLookups bounds the hosts of SRV records that are looked up at once.
const maxTargetLookups = 32

// records are the questions that a Discoverer asks DNS.
type records struct {
	srv  func(ctx context.Context, name string) ([]*net.SRV, error)
	host func(ctx context.Context, name string, f state.Family, inUse []netip.Addr) ([]netip.Addr, error)
}

// recordsOf asks a resolver.
func recordsOf(r *net.Resolver) records {
	return records{
		srv: func(ctx context.Context, name string) ([]*net.SRV, error) {
			search := dnssearch.New(r)
			_, all, err := search.LookupSRV(ctx, "", "", name)
			if len(all) > 0 {
				return all, nil // err is about malformed records, which are left out
			}
			return nil, search.Explain(err)
		},
		host: func(ctx context.Context, name string, f state.Family, inUse []netip.Addr) ([]netip.Addr, error) {
			if network, ok := map[state.Family]string{state.IPv4: "ip4", state.IPv6: "ip6"}[f]; ok {
				search := dnssearch.New(r)
				all, err := search.LookupNetIP(ctx, network, name)
				return all, search.Explain(err)
			}
			return config.LookupHost(ctx, r, name, inUse)
		},
	}
}

// A listedHost is a record of a discovery, with the result of looking up its host.
type listedHost struct {
	*net.SRV
	inUse, addrs []netip.Addr
	err          error
}

// lookup returns the hosts that DNS lists for d, a discovery of s. It begins with the host at index *next, and
// moves that on if the time is too short for all. If d has no SRV records, its name is the only host, and has
// that error.
func (r records) lookup(ctx context.Context, s *state.Service, d state.Discovery, next *int) ([]listedHost, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, err := r.hostsOf(ctx, d)
	if isAbsent(err) {
		return []listedHost{{SRV: &net.SRV{Target: d.Name}, err: err}}, nil
	}
	if err != nil {
		return nil, err
	}
	inUse := map[string][]netip.Addr{}
	for slot, t := range s.Targets {
		if s.Discovered(slot) {
			inUse[t.Host] = append(inUse[t.Host], t.IP)
		}
	}
	all := make([]listedHost, len(hosts))
	var lookups errgroup.Group
	var inTime atomic.Int64
	lookups.SetLimit(maxTargetLookups)
	for n := range hosts {
		i := (*next + n) % len(hosts)
		lookups.Go(func() error {
			h := listedHost{SRV: hosts[i], inUse: inUse[hostOf(hosts[i])]}
			h.addrs, h.err = r.host(ctx, h.Target, d.Family, h.inUse)
			all[i] = h
			if ctx.Err() == nil {
				inTime.Add(1)
			}
			return nil
		})
	}
	_ = lookups.Wait() // each host has its error
	if ctx.Err() != nil && len(hosts) > 0 {
		*next = (*next + max(int(inTime.Load()), maxTargetLookups)) % len(hosts)
	}
	return all, nil
}

// answerOf returns what the hosts of d, a discovery of s, mean on a node with the settings v.
func answerOf(hosts []listedHost, node Node, v *state.View, s *state.Service, d state.Discovery) answer {
	local := node.Local()
	rules := config.NewAddressRules(local, v)
	a := answer{
		targets:   map[netip.AddrPort]state.Target{},
		failed:    map[string]bool{},
		hasFailed: sync.OnceValue(func() map[int]bool { return failedIn(node, s) }),
		isRefused: func(t state.Target) bool { return rules.Refusal(s, endpoint(t)) != nil },
	}
	var absence error
	for _, h := range hosts {
		found := slices.DeleteFunc(serverAddrs(local.ForAllNodes(h.Target, h.addrs, h.inUse)), func(ip netip.Addr) bool {
			return (d.Family == state.IPv4 && ip.Is6()) || (d.Family == state.IPv6 && ip.Is4())
		})
		usable, leftOut := rules.Filter(s, h.Port, found)
		switch {
		case isAbsent(h.err):
			absence = cmp.Or(absence, h.err)
		case h.err != nil:
			a.failed[hostOf(h.SRV)] = true
			a.err = cmp.Or(a.err, h.err)
		case leftOut != nil && len(usable) == 0:
			a.err = cmp.Or(a.err, fmt.Errorf("lookup %s: %w", hostOf(h.SRV), leftOut))
		}
		for _, ip := range usable {
			// In SRV, weight 0 is a small share or no preference. In pen it is no share.
			t := state.Target{
				Host: hostOf(h.SRV), IP: ip,
				Port:   h.Port,
				Weight: max(int(h.Weight), 1),
				Prio:   int(h.Priority),
			}
			if _, twice := a.targets[endpoint(t)]; !twice {
				a.targets[endpoint(t)] = t
			}
		}
	}
	if len(a.targets) == 0 {
		a.err = cmp.Or(a.err, absence, errNoAddress(d.Name))
	}
	return a
}

// hostsOf returns the usable SRV records of d, sorted so that the order of the DNS answer does not
// matter. If d has a port, it returns a single record made of d's name and port.
func (r records) hostsOf(ctx context.Context, d state.Discovery) ([]*net.SRV, error) {
	if d.Port != 0 {
		return []*net.SRV{{Target: d.Name, Port: d.Port}}, nil
	}
	all, err := r.srv(ctx, d.Name)
	if err != nil {
		return nil, fmt.Errorf("SRV records: %w", err)
	}
	all = slices.DeleteFunc(all, func(h *net.SRV) bool { return h.Port == 0 || h.Target == "." }) // "not offered", RFC 2782
	slices.SortFunc(all, func(a, b *net.SRV) int {
		return cmp.Or(
			cmp.Compare(a.Priority, b.Priority),
			cmp.Compare(hostOf(a), hostOf(b)),
			cmp.Compare(b.Weight, a.Weight),
		)
	})
	return all, nil
}

// hostOf returns a record's host as TLS and HTTP name it.
func hostOf(h *net.SRV) string { return strings.ToLower(strings.TrimSuffix(h.Target, ".")) }
