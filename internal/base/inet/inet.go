// Package inet parses numeric addresses as C's getaddrinfo does, since files and scripts contain forms
// such as 127.1, 0, 2130706433 and 0x7f.1. It makes no DNS lookups.
package inet

import (
	"net/netip"
	"strconv"
	"strings"
)

// ParseAddr reads a literal address, IPv4 or IPv6, and returns it unmapped. Numbers from
// 1 to 65535 are none, though C would take them: who writes a port where an address
// belongs is better told.
func ParseAddr(text string) (netip.Addr, bool) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Unmap(), true
	}
	a, ok := Aton(text)
	if n, err := strconv.ParseUint(text, 10, 32); err == nil && n > 0 && n < 1<<16 {
		return netip.Addr{}, false
	}
	return a, ok
}

// Aton is C's inet_aton: one to four numbers, decimal, octal or hexadecimal, the last
// one filling what is left.
func Aton(s string) (netip.Addr, bool) {
	parts := strings.Split(s, ".")
	if len(parts) > 4 {
		return netip.Addr{}, false
	}
	var value uint64
	for i, p := range parts {
		if p == "" || !isDigit(p[0]) || strings.Contains(p, "_") {
			return netip.Addr{}, false
		}
		n, err := strconv.ParseUint(number(p), 0, 32)
		if err != nil {
			return netip.Addr{}, false
		}
		bits := 8
		if i == len(parts)-1 {
			bits = 8 * (5 - len(parts))
		}
		if n >= 1<<bits {
			return netip.Addr{}, false
		}
		value = value<<bits | n
	}
	return netip.AddrFrom4([4]byte{byte(value >> 24), byte(value >> 16), byte(value >> 8), byte(value)}), true
}

// number keeps Go's own prefixes 0b and 0o from being taken for numbers.
func number(s string) string {
	if len(s) > 1 && s[0] == '0' && s[1] != 'x' && s[1] != 'X' && !isDigit(s[1]) {
		return "!"
	}
	return s
}

// isDigit reports whether c is a decimal digit.
func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Covers reports whether a listener on a receives traffic for b. The IPv6 wildcard address includes
// IPv4.
func Covers(a, b netip.Addr) bool {
	return a == b || (a.IsUnspecified() && (a.Is6() || b.Is4()))
}
