package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"pen/internal/base/inet"
)

// SystemResolver uses the system's resolver and returns the first address, as the original does.
func SystemResolver(ctx context.Context, host string) (netip.Addr, error) {
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	if len(all) == 0 {
		return netip.Addr{}, fmt.Errorf("lookup %s: no address", host)
	}
	return all[0].Unmap(), nil
}

// checkHost validates the syntax of a server's host; it does not resolve it.
func checkHost(host string) error {
	switch {
	case host == "":
		return errors.New("an empty host")
	case !printable(host):
		return errors.New("a host with blanks or control characters")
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

// lookup parses or resolves a host. With allowUnresolved, a name that does not resolve gives the
// zero address and no error.
func (e *environment) lookup(host string) (netip.Addr, error) {
	if a, ok := inet.ParseAddr(host); ok {
		return a, nil
	}
	if err := checkHost(host); err != nil {
		return netip.Addr{}, err
	}
	a, err := e.resolve(e.ctx, host)
	if err == nil && !a.IsValid() {
		err = errors.New("no address")
	}
	switch {
	case err == nil:
		return a.Unmap(), nil
	case e.allowUnresolved:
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
