package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"pen/internal/base/inet"
	"pen/state"
)

// String is the address as the language writes it.
func (v VIP) String() string {
	text := v.Prefix.String()
	if v.Link != "" {
		text += " dev " + v.Link
	}
	if v.Label != "" {
		text += " label " + v.Label
	}
	return text
}

// vipLength returns how many of the words belong to the `vip` statement.
func vipLength(words []field) int {
	n := 1
	for n < len(words) && (words[n].text == "dev" || words[n].text == "label") {
		n += 2
	}
	return n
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

// parseVIP reads ADDR/LEN [dev LINK] [label NAME], with dev and label in either order.
func parseVIP(words []string) (v VIP, err error) {
	if len(words) == 0 {
		return v, errors.New("no address")
	}
	v.Prefix, err = parsePrefix(words[0])
	if err != nil {
		return v, err
	}
	for option := range slices.Chunk(words[1:], 2) {
		if err := v.setOption(option[0], option[1:]); err != nil {
			return v, err
		}
	}
	if ip := v.Prefix.Addr(); v.Link == "" && inet.NeedsZone(ip) {
		return v, fmt.Errorf("%s: every interface has this subnet; name the interface: vip %s dev LINK", ip, v.Prefix)
	}
	return v, nil
}

// setOption sets dev or label. value is empty at the end of the line.
func (v *VIP) setOption(name string, value []string) error {
	switch {
	case name == "dev" && v.Link != "", name != "dev" && v.Label != "":
		return fmt.Errorf("%s is given twice", name)
	case name == "dev" && len(value) == 0:
		return errors.New("dev without an interface")
	case name == "dev" && !linkName(value[0]):
		return fmt.Errorf("%q is not a valid interface name", value[0])
	case name == "dev":
		v.Link = value[0]
	case len(value) == 0:
		return errors.New("label without a name, such as eth0:1")
	case v.Prefix.Addr().Is6():
		return errors.New("only IPv4 addresses have a label")
	case !linkName(strings.ReplaceAll(value[0], ":", "_")):
		return fmt.Errorf("%q cannot be a label, expected at most 15 characters, such as eth0:1", value[0])
	default:
		v.Label = value[0]
	}
	return nil
}

// parsePrefix reads an address with the length of its subnet.
func parsePrefix(text string) (netip.Prefix, error) {
	host, length, cut := strings.Cut(text, "/")
	a, err := netip.ParseAddr(host)
	switch {
	case err != nil:
		return netip.Prefix{}, notAddressError(host, "a virtual address is not looked up in DNS")
	case a.Zone() != "":
		return netip.Prefix{}, fmt.Errorf("%q: name the interface with dev, not by a zone", text)
	case a.Is4In6():
		return netip.Prefix{}, fmt.Errorf("%s: write it as %s", a, a.Unmap())
	case a.IsUnspecified(), a.IsLoopback(), a.IsMulticast(), a == broadcast:
		return netip.Prefix{}, fmt.Errorf("%s is not a unicast address", a)
	case !cut:
		return netip.Prefix{}, fmt.Errorf("%s without a prefix length; write it as %s", a, example(a))
	}
	n, err := strconv.Atoi(length)
	if !isNumber(length) || err != nil || n < 1 || n > a.BitLen() {
		return netip.Prefix{}, fmt.Errorf("length %q of the subnet of %s, expected 1 to %d", length, a, a.BitLen())
	}
	p := netip.PrefixFrom(a, n)
	if end := lastOf(p); a.Is4() && n < 31 && (a == p.Masked().Addr() || a == end) {
		return p, fmt.Errorf("%s is the network or broadcast address of %s, not a host address", a, p.Masked())
	}
	return p, nil
}

// example returns a with the most common prefix length, for an error message.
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
	if v, err := parseVIP(s.ArgTexts(0)); err == nil {
		l.VIPs = append(l.VIPs[:len(l.VIPs):len(l.VIPs)], v) // copy: the array is shared
	}
}

func vipReply(s *Statement, _ *state.View, l *Local) string {
	if len(s.Args) > 0 {
		return line(strings.Join(s.ArgTexts(0), " "))
	}
	var b strings.Builder
	for _, v := range l.VIPs {
		b.WriteString(v.String() + "\n")
	}
	return b.String()
}
