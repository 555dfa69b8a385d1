package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"pen/internal/base/inet"
	"pen/state"
)

// parseEntries is parseEntry, but also takes `all`, which stands for one entry for each address family.
func parseEntries(words []string) ([]state.ACLEntry, error) {
	if len(words) != 2 || words[1] != "all" {
		entry, err := parseEntry(words)
		return []state.ACLEntry{entry}, err
	}
	ipv4, err := parseEntry([]string{words[0], "0.0.0.0/0"})
	ipv6 := state.ACLEntry{Permit: ipv4.Permit, Addr: netip.IPv6Unspecified(), Mask: netip.IPv6Unspecified()}
	return []state.ACLEntry{ipv4, ipv6}, err
}

// parseEntry parses an access list entry: permit|deny followed by ADDRESS, ADDRESS MASK,
// ADDRESS/LENGTH or country XX. The original drops an IPv4 entry with a prefix length, which leaves
// the list more open than intended; here it is accepted.
func parseEntry(words []string) (state.ACLEntry, error) {
	var entry state.ACLEntry
	if len(words) == 0 || (words[0] != "permit" && words[0] != "deny") {
		return entry, errors.New("acl: expected permit|deny")
	}
	entry.Permit = words[0] == "permit"
	switch {
	case len(words) == 1:
		return entry, errors.New("acl: expected an address or country")
	case words[1] == "country":
		return country(entry, words[2:])
	}
	address, length, cut := strings.Cut(words[1], "/")
	addr, ok := entryAddr(address)
	if !ok {
		return entry, fmt.Errorf("acl: bogus address %q", words[1])
	}
	bits := addr.BitLen()
	if cut {
		n, err := strconv.ParseUint(length, 10, 8)
		if err != nil || int(n) > bits {
			return entry, fmt.Errorf("acl: bogus length %q, expected 0 to %d", length, bits)
		}
		bits = int(n)
	}
	entry.Addr, entry.Mask = addr, state.Netmask(bits, addr.BitLen())
	if len(words) > 2 && addr.Is4() && !cut {
		entry.Mask, ok = inet.Aton(words[2])
		if !ok {
			return entry, fmt.Errorf("acl: bogus mask %q", words[2])
		}
	}
	return entry, nil
}

// EntryText formats an entry with a prefix length, or without one for a single address. The result
// is valid in a file.
func EntryText(e state.ACLEntry) string {
	verb, _, _ := strings.Cut(e.String(), " ")
	switch ones, ok := e.PrefixLen(); {
	case !ok:
		return e.String()
	case ones == e.Addr.BitLen():
		return verb + " " + e.Addr.String()
	default:
		return fmt.Sprintf("%s %v/%d", verb, e.Addr, ones)
	}
}

func entryAddr(text string) (netip.Addr, bool) {
	if !strings.Contains(text, ":") {
		return inet.Aton(text)
	}
	a, err := netip.ParseAddr(text)
	return a, err == nil && a.Zone() == ""
}

func country(entry state.ACLEntry, words []string) (state.ACLEntry, error) {
	if len(words) == 0 {
		return entry, errors.New("acl: expected country")
	}
	code := strings.ToUpper(words[0])
	if len(code) != 2 || strings.Trim(code, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		return entry, fmt.Errorf("acl: bogus country %q, expected two letters", words[0])
	}
	entry.Country = code
	return entry, nil
}
