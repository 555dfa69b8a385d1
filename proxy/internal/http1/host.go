package http1

import (
	"bytes"
	"net/netip"
)

// HasClearHost reports whether every server reads either t.Host or no host in the request. That is so if
// the Host field and the target's authority are each valid or absent, and do not differ in their names.
// Their ports may differ, since clients often leave the port of CONNECT out of the field.
func (t *Target) HasClearHost() bool {
	switch {
	case len(t.authority) == 0:
		return len(t.hostField) == 0 || isValidAuthority(t.hostField)
	case len(t.hostField) == 0:
		return isValidAuthority(t.authority)
	}
	return isValidAuthority(t.authority) && isValidAuthority(t.hostField) && sameHostName(t.authority, t.hostField)
}

// isValidAuthority reports whether b is a name or an address, with an optional port of digits. A name has
// no empty label, apart from one final dot. RFC 3986, 3.2.3 allows an empty port.
func isValidAuthority(b []byte) bool {
	name, port := cutPort(b)
	return isSafeHost(name) &&
		name[0] != '.' &&
		!bytes.Contains(name, []byte("..")) &&
		len(bytes.TrimLeft(port, "0123456789")) == 0
}

// IsFor reports whether every server reads the request as one for the server name of a TLS handshake.
// If that name is empty, the request must be for an address, or name no host.
func (t *Target) IsFor(name []byte) bool {
	if !t.HasClearHost() {
		return false
	}
	if len(name) == 0 {
		return len(t.Host) == 0 || parseEntry(t.Host).IsValid()
	}
	// The name is not normalized: a spelling that selects no CAs of its own must not pass for one that does.
	return equalFold(bytes.TrimSuffix(t.Host, []byte(".")), string(name))
}

// sameHostName reports whether two authorities differ at most in letter case, a final dot and the port.
func sameHostName(a, b []byte) bool {
	nameA, _ := cutPort(a)
	nameB, _ := cutPort(b)
	dot := []byte(".")
	return bytes.EqualFold(bytes.TrimSuffix(nameA, dot), bytes.TrimSuffix(nameB, dot))
}

// cutPort cuts an authority at its first colon, as web servers do. Only brackets at the beginning, around
// an IPv6 address, protect a colon.
func cutPort(authority []byte) (name, port []byte) {
	from := 0
	if len(authority) > 0 && authority[0] == '[' {
		from = bytes.IndexByte(authority, ']') + 1
	}
	colon := bytes.IndexByte(authority[from:], ':')
	if colon < 0 {
		return authority, nil
	}
	return authority[:from+colon], authority[from+colon+1:]
}

// isSafeHost reports whether host, which has no port, is a name or an address that is safe to put in a URL.
func isSafeHost(host []byte) bool {
	if n := len(host); n > 2 && host[0] == '[' && host[n-1] == ']' {
		a, err := netip.ParseAddr(string(host[1 : n-1]))
		return err == nil && a.Is6() && a.Zone() == ""
	}
	for _, c := range host {
		if !isAlphanumeric(c) && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return len(host) > 0
}
