package http1

import (
	"bytes"
	"iter"
	"net/netip"
)

// Target is what a request asks for. Its bytes are those of the head.
type Target struct {
	Method []byte
	Host   []byte // without a port; empty: none is named
	Path   []byte // begins with a slash; empty: there is none, as with CONNECT and OPTIONS *
	Query  []byte // with its question mark

	// Malformed says that the target has none of HTTP's four forms, or an unknown scheme. Servers then
	// disagree on its path: many read /a in http:/a?://b/c.
	Malformed bool
}

var rootPath = []byte("/")

// TargetOf reads a head that a RequestParser has passed on.
func TargetOf(head []byte) (t Target) {
	method, rest, _ := bytes.Cut(head, space)
	uri, _, _ := bytes.Cut(rest, space)
	for name, value := range Fields(head) {
		if equalFold(name, "Host") {
			t.Host = value
			break
		}
	}
	t.Malformed = !isWellFormed(method, uri)
	absolute := false
	if uri[0] != '/' {
		if _, uri, absolute = bytes.Cut(uri, []byte("://")); absolute {
			t.Host, uri = cutBefore(uri, "/?#")
		}
	}
	_, port := cutBefore(t.Host[bytes.IndexByte(t.Host, ']')+1:], ":")
	if bytes.IndexByte(port, ',') >= 0 { // a list of names stays whole, for the routes to refuse
		port = nil
	}
	t.Method, t.Host = method, t.Host[:len(t.Host)-len(port)]
	t.Path, t.Query = cutBefore(uri, "?#")
	if absolute && len(t.Path) == 0 { // http://host is http://host/
		t.Path = rootPath
	}
	return t
}

func isWellFormed(method, target []byte) bool {
	switch {
	case string(method) == "CONNECT":
		return IsAuthority(target)
	case target[0] == '/':
		return true
	case string(target) == "*":
		return string(method) == "OPTIONS"
	}
	scheme, rest, _ := bytes.Cut(target, []byte("://"))
	host, _ := cutBefore(rest, "/?#")
	return (equalFold(scheme, "http") || equalFold(scheme, "https") || equalFold(scheme, "ftp")) && IsAuthority(host)
}

// cutBefore cuts b before the first of some characters.
func cutBefore(b []byte, chars string) (before, rest []byte) {
	if i := bytes.IndexAny(b, chars); i >= 0 {
		return b[:i], b[i:]
	}
	return b, nil
}

// Fields are the names and values in a head that a RequestParser has passed on.
func Fields(head []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		_, rest, _ := bytes.Cut(head, crlf)
		for {
			var line []byte
			line, rest, _ = bytes.Cut(rest, crlf)
			name, value, ok := bytes.Cut(line, []byte(":"))
			if !ok || !yield(name, bytes.Trim(value, " \t")) {
				return
			}
		}
	}
}

// Values are those of the fields of that name, in a head that a RequestParser has passed on.
func Values(head []byte, name string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, rest := cutLine(head); len(rest) > 0; {
			var line []byte
			line, rest = cutLine(rest)
			if n := len(name); len(line) > n && line[n] == ':' && equalFold(line[:n], name) && !yield(trimBlanks(line[n+1:])) {
				return
			}
		}
	}
}

// IsRead reports whether the method is GET or HEAD.
func (t *Target) IsRead() bool { return string(t.Method) == "GET" || string(t.Method) == "HEAD" }

// hasValidHost reports whether the host is a name or an address that is safe to put in a URL.
func (t *Target) hasValidHost() bool {
	if n := len(t.Host); n > 2 && t.Host[0] == '[' && t.Host[n-1] == ']' {
		a, err := netip.ParseAddr(string(t.Host[1 : n-1]))
		return err == nil && a.Is6() && a.Zone() == ""
	}
	for _, c := range t.Host {
		if !isAlphanumeric(c) && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return len(t.Host) > 0
}
