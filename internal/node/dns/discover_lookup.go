package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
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

// lookup returns the targets that DNS lists for d, a discovery of s. An answer without any is an
// error. It begins with the host at index *next, and moves that on if the time is too short for all.
func (r records) lookup(ctx context.Context, s *state.Service, d state.Discovery, next *int) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, err := r.hostsOf(ctx, d)
	if err != nil {
		return answer{}, err
	}
	inUse := map[string][]netip.Addr{}
	for slot, t := range s.Targets {
		if s.Discovered(slot) {
			inUse[t.Host] = append(inUse[t.Host], t.IP)
		}
	}
	addrs, errs := make([][]netip.Addr, len(hosts)), make([]error, len(hosts))
	var lookups errgroup.Group
	var inTime atomic.Int64
	lookups.SetLimit(maxTargetLookups)
	for n := range hosts {
		i := (*next + n) % len(hosts)
		lookups.Go(func() error {
			addrs[i], errs[i] = r.host(ctx, hosts[i].Target, d.Family, inUse[hostOf(hosts[i])])
			if ctx.Err() == nil {
				inTime.Add(1)
			}
			return nil
		})
	}
	_ = lookups.Wait() // see errs
	if ctx.Err() != nil && len(hosts) > 0 {
		*next = (*next + max(int(inTime.Load()), maxTargetLookups)) % len(hosts)
	}

	a := answer{targets: map[netip.AddrPort]state.Target{}, failed: map[string]error{}}
	for i, h := range hosts {
		if failure, ok := errors.AsType[*net.DNSError](errs[i]); errs[i] != nil && (!ok || !failure.IsNotFound) {
			a.failed[hostOf(h)] = errs[i]
		}
		for _, ip := range serverAddrs(addrs[i]) {
			// In SRV, weight 0 is a small share or no preference. In pen it is no share.
			t := state.Target{
				Host: hostOf(h), IP: ip,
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
		return answer{}, cmp.Or(cmp.Or(errs...), fmt.Errorf("lookup %s: no address that a server can have", d.Name))
	}
	return a, nil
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
