package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"pen/state"
)

// String is the address as the language writes it.
func (v VIP) String() string {
	if v.Link == "" {
		return v.Prefix.String()
	}
	return v.Prefix.String() + " dev " + v.Link
}

// vipLength returns how many of the words belong to the `vip` statement.
func vipLength(words []field) int {
	if len(words) > 1 && words[1].text == "dev" {
		return 3
	}
	return 1
}

// vip checks the arguments of `vip`.
func (r *parser) vip(words []field) []Value {
	var all []Value
	var parts []string
	for _, w := range words[:min(len(words), vipLength(words))] {
		all = append(all, Value{Text: w.text, Column: w.column})
		parts = append(parts, w.text)
	}
	if _, err := parsePrefix(parts[0]); err != nil {
		r.fail(words[0].column, "vip: "+err.Error(), "", "")
	} else if _, err := parseVIP(parts); err != nil {
		r.fail(all[len(all)-1].Column, "vip: "+err.Error(), "", "")
	}
	return all
}

// parseVIP reads ADDR/LEN [dev LINK].
func parseVIP(words []string) (VIP, error) {
	var v VIP
	if len(words) == 0 {
		return v, errors.New("no address")
	}
	prefix, err := parsePrefix(words[0])
	if err != nil {
		return v, err
	}
	v.Prefix = prefix
	switch {
	case len(words) == 2:
		return v, errors.New("dev without an interface")
	case len(words) > 2 && !linkName(words[2]):
		return v, fmt.Errorf("%q can not be the name of an interface", words[2])
	case len(words) > 2:
		v.Link = words[2]
	case prefix.Addr().Is6() && prefix.Addr().IsLinkLocalUnicast():
		return v, fmt.Errorf("%s: every interface has this subnet; say which one: vip %s dev LINK", prefix.Addr(), prefix)
	}
	return v, nil
}

// parsePrefix reads an address with the length of its subnet.
func parsePrefix(text string) (netip.Prefix, error) {
	host, length, cut := strings.Cut(text, "/")
	a, err := netip.ParseAddr(host)
	switch {
	case err != nil:
		return netip.Prefix{}, notAddressError(host, "it is what names lead to")
	case a.Zone() != "":
		return netip.Prefix{}, fmt.Errorf("%q: name the interface with dev, not by a zone", text)
	case a.Is4In6():
		return netip.Prefix{}, fmt.Errorf("%s: write it as %s", a, a.Unmap())
	case a.IsUnspecified(), a.IsLoopback(), a.IsMulticast(), a == broadcast:
		return netip.Prefix{}, fmt.Errorf("%s is not the address of one machine", a)
	case !cut:
		return netip.Prefix{}, fmt.Errorf("%s without the length of its subnet; write it as %s", a, example(a))
	}
	n, err := strconv.Atoi(length)
	if !isNumber(length) || err != nil || n < 1 || n > a.BitLen() {
		return netip.Prefix{}, fmt.Errorf("length %q of the subnet of %s, expected 1 to %d", length, a, a.BitLen())
	}
	p := netip.PrefixFrom(a, n)
	if end := lastOf(p); a.Is4() && n < 31 && (a == p.Masked().Addr() || a == end) {
		return p, fmt.Errorf("%s is the address of the subnet %s or of all in it, and not of one machine", a, p.Masked())
	}
	return p, nil
}

// example is an address with the length that most subnets have.
func example(a netip.Addr) netip.Prefix {
	if a.Is4() {
		return netip.PrefixFrom(a, 24)
	}
	return netip.PrefixFrom(a, 64)
}

// lastOf is the last address of an IPv4 subnet.
func lastOf(p netip.Prefix) netip.Addr {
	if !p.Addr().Is4() {
		return netip.Addr{}
	}
	first, mask := p.Masked().Addr().As4(), state.Netmask(p.Bits(), 32).As4()
	for i := range first {
		first[i] |= ^mask[i]
	}
	return netip.AddrFrom4(first)
}

// linkName reports whether the kernel could have an interface of that name.
func linkName(text string) bool {
	return len(text) <= 15 && printable(text) && !strings.ContainsAny(text, "/:") && text != "." && text != ".." && !strings.HasPrefix(text, "#")
}

func addVIP(s *Statement, l *Local) {
	if v, err := parseVIP(s.texts(0)); err == nil {
		l.VIPs = append(l.VIPs[:len(l.VIPs):len(l.VIPs)], v) // copy: the array is shared
	}
}

func vipReply(s *Statement, _ *state.View, l *Local) string {
	if len(s.Args) > 0 {
		return line(strings.Join(s.texts(0), " "))
	}
	var b strings.Builder
	for _, v := range l.VIPs {
		b.WriteString(v.String() + "\n")
	}
	return b.String()
}
