package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"pen/internal/base/dnssearch"
	"pen/internal/base/inet"
)

// SystemResolver is the Resolver of the system.
func SystemResolver(ctx context.Context, host string) ([]netip.Addr, error) {
	return LookupHost(ctx, net.DefaultResolver, host, nil)
}

// NoLookup is the Resolver for a plan that needs no addresses.
func NoLookup(context.Context, string) ([]netip.Addr, error) {
	return nil, errors.ErrUnsupported
}

// LookupHost returns the addresses of host. The result lacks the family of an address in inUse, or
// IPv4 if inUse is empty, only if the name server has said that there is no such record.
//
// Package net reports no error if just one of its two queries fails. StrictErrors alone would make
// an IPv4 server depend on AAAA queries, which some name servers never answer.
func LookupHost(ctx context.Context, r *net.Resolver, host string, inUse []netip.Addr) ([]netip.Addr, error) {
	search := dnssearch.New(r)
	all, err := search.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, search.Explain(err)
	}
	all = unmapped(all)
	missing, question := "ip4", dnsmessage.TypeA
	switch {
	case !slices.ContainsFunc(all, netip.Addr.Is4) && (len(inUse) == 0 || slices.ContainsFunc(inUse, netip.Addr.Is4)):
	case !slices.ContainsFunc(all, netip.Addr.Is6) && slices.ContainsFunc(inUse, netip.Addr.Is6):
		missing, question = "ip6", dnsmessage.TypeAAAA
	default:
		return all, nil
	}
	if seen, err := search.Outcome(question); err != nil {
		return nil, err
	} else if seen {
		return all, nil
	}
	search = dnssearch.New(r) // the system's resolver reveals a failed query only if asked for one family
	more, err := search.LookupNetIP(ctx, missing, host)
	if failed, ok := errors.AsType[*net.DNSError](search.Explain(err)); ok && !failed.IsNotFound {
		return nil, failed
	}
	return append(unmapped(more), all...), nil // any other error: the hosts file has none of that family
}

func unmapped(all []netip.Addr) []netip.Addr {
	for i := range all {
		all[i] = all[i].Unmap()
	}
	return all
}

// checkHost validates the syntax of a server's host; it does not resolve it.
func checkHost(host string) error {
	switch {
	case host == "":
		return errors.New("an empty host")
	case !printable(host):
		return errors.New("a host with spaces or control characters")
	}
	if _, ok := inet.ParseAddr(host); ok {
		return nil
	}
	if strings.ContainsAny(host, ":[]()") || host[0] == '#' || isNumber(host) {
		return errors.New("unknown or invalid address " + strconv.Quote(host))
	}
	if len(host) > 255 {
		return errors.New("a host name longer than 255 bytes")
	}
	return nil
}

// lookup parses or resolves a host. With allowUnresolved, or if the name is Kept, a name that does
// not resolve gives the zero address and no error.
func (e *environment) lookup(host string) (netip.Addr, error) {
	if a, ok := inet.ParseAddr(host); ok {
		return a, nil
	}
	if err := checkHost(host); err != nil {
		return netip.Addr{}, err
	}
	all, err := e.resolve(e.ctx, host)
	if err == nil && len(all) == 0 {
		err = errors.New("no address")
	}
	isKept := func(n UnresolvedName) bool { return n.Kept && n.Name == host }
	switch {
	case err == nil:
		return all[0].Unmap(), nil
	case e.allowUnresolved, slices.ContainsFunc(e.unresolved, isKept):
		return netip.Addr{}, nil
	}
	return netip.Addr{}, fmt.Errorf("resolve %s: %w", host, err)
}

// servicePort finds a port by number or by name, in the tables for TCP and UDP.
func servicePort(text string) (int, bool) {
	if isNumber(text) {
		n, err := strconv.Atoi(text)
		return n, err == nil && n <= 65535
	}
	for _, network := range []string{"tcp", "udp"} {
		if n, err := net.LookupPort(network, text); err == nil && text != "" {
			return n, true
		}
	}
	return 0, false
}
