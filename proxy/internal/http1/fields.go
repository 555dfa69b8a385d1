package http1

import (
	"bytes"
	"strings"
)

const (
	forwardedFor     = "X-Forwarded-For"
	forwardedProto   = "X-Forwarded-Proto"
	realIP           = "X-Real-IP"
	contentLength    = "Content-Length"
	transferEncoding = "Transfer-Encoding"
)

// fieldLine is a line of a head.
type fieldLine struct {
	kind  kind
	value []byte
}

// kind identifies the header fields that this package interprets.
type kind uint8

const (
	otherField kind = iota
	lengthField
	encodingField
	hostField
	connectionField
	upgradeField
	settingsField // HTTP2-Settings, which accompanies an offer to upgrade to HTTP/2
	authorizationField
	challengeField
	expectField
	forField
	protoField
	claimField // Forwarded, X-Real-IP or any other X-Forwarded-*, in any spelling that CGI maps to these
	forVariant // this and the following kinds are other spellings of a field that CGI maps to the same name
	protoVariant
	lengthVariant
	encodingVariant
)

type named struct {
	name string
	kind kind
}

var kinds = [...]named{
	{contentLength, lengthField},
	{transferEncoding, encodingField},
	{"Host", hostField},
	{"Connection", connectionField},
	{"Upgrade", upgradeField},
	{"HTTP2-Settings", settingsField},
	{"Authorization", authorizationField},
	{"Proxy-Authorization", authorizationField},
	{"WWW-Authenticate", challengeField},
	{"Proxy-Authenticate", challengeField},
	{forwardedFor, forField},
	{forwardedProto, protoField},
	{"Expect", expectField},
	{forwardedFor, forVariant},
	{forwardedProto, protoVariant},
	{contentLength, lengthVariant},
	{transferEncoding, encodingVariant},
}

// kindsByLength indexes the known fields by the length of their names, which rules out most fields at
// once.
var kindsByLength = func() (all [20][]named) {
	for _, k := range kinds {
		all[len(k.name)] = append(all[len(k.name)], k)
	}
	return all
}()

// matches reports whether a field with that name is of k's kind, unless an earlier one of kinds matches.
func (k *named) matches(name []byte) bool {
	switch {
	case lower(name[0]) != lower(k.name[0]):
		return false
	case k.kind >= forVariant:
		return sameCGIName(name, k.name)
	}
	return string(name) == k.name || equalFold(name, k.name) // the usual spelling is quicker to compare
}

// kindOf classifies a field by its name.
func kindOf(name []byte) kind {
	if len(name) < len(kindsByLength) {
		for _, k := range kindsByLength[len(name)] {
			if k.matches(name) {
				return k.kind
			}
		}
	}
	if isClaim(name) {
		return claimField
	}
	return otherField
}

// isClaim reports whether proxies describe their client's request in the field with that name.
func isClaim(name []byte) bool {
	const family = "X-Forwarded-"
	if len(name) < len(family) {
		return sameCGIName(name, realIP) || equalFold(name, "Forwarded")
	}
	return lower(name[0]) == 'x' && sameCGIName(name[:len(family)], family)
}

// sameCGIName reports whether both names give the same CGI environment variable, in which every
// character other than a letter or digit becomes '_'.
func sameCGIName(name []byte, other string) bool {
	if len(name) != len(other) {
		return false
	}
	for i, c := range name {
		if !isAlphanumeric(c) {
			c = '-'
		}
		if lower(c) != lower(other[i]) {
			return false
		}
	}
	return true
}

// namesTunnel reports whether an Upgrade value names a protocol that may be relayed without parsing.
func namesTunnel(protocols []byte) bool {
	return len(bytes.Trim(protocols, ", \t")) > 0 && !offersHTTP(protocols)
}

// offersHTTP reports whether an Upgrade value offers a protocol that carries further HTTP requests,
// whose heads would bypass this parser.
func offersHTTP(protocols []byte) bool {
	for p := range bytes.SplitSeq(protocols, []byte(",")) {
		p, _, _ = bytes.Cut(trimOWS(p), []byte("/"))
		if equalFold(p, "h2c") || equalFold(p, "h2") || equalFold(p, "HTTP") || equalFold(p, "TLS") {
			return true
		}
	}
	return false
}

// isConnectionLogin reports whether credentials or a list of challenges have a scheme that
// authenticates the connection instead of the request (RFC 4559).
func isConnectionLogin(value []byte) bool {
	for item := range bytes.SplitSeq(value, []byte(",")) {
		scheme := trimBlanks(item)
		if len(scheme) == 0 || lower(scheme[0]) != 'n' { // fast path: neither NTLM nor Negotiate
			continue
		}
		if i := bytes.IndexAny(scheme, " \t"); i >= 0 {
			scheme = scheme[:i]
		}
		if equalFold(scheme, "NTLM") || equalFold(scheme, "Negotiate") {
			return true
		}
	}
	return false
}

// trimOWS removes optional whitespace (RFC 9110, 5.6.3) from both ends. Unlike bytes.Trim, it builds no
// set of characters for each call.
func trimOWS(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for len(b) > 0 && (b[len(b)-1] == ' ' || b[len(b)-1] == '\t') {
		b = b[:len(b)-1]
	}
	return b
}

// parseLength reads a number of bytes: digits, and nothing else.
func parseLength(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	n := int64(0)
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}

// tokenBytes marks the bytes that may occur in a token (RFC 9110, 5.6.2).
var tokenBytes = func() (all [256]bool) {
	for c := range all {
		all[c] = isAlphanumeric(byte(c)) || (c < 0x80 && strings.IndexByte("!#$%&'*+-.^_`|~", byte(c)) >= 0)
	}
	return all
}()

// isToken reports whether b is a token (RFC 9110, 5.6.2), such as a method or a field name.
func isToken(b []byte) bool {
	for _, c := range b {
		if !tokenBytes[c] {
			return false
		}
	}
	return len(b) > 0
}

// isAlphanumeric reports whether c is an ASCII letter or digit.
func isAlphanumeric(c byte) bool {
	return ('0' <= c && c <= '9') || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

// equalFold reports whether two names are equal under ASCII case folding. Unicode folding would
// match names that other parsers treat as different.
func equalFold(b []byte, s string) bool {
	if len(b) != len(s) {
		return false
	}
	for i := range b {
		if lower(b[i]) != lower(s[i]) {
			return false
		}
	}
	return true
}
