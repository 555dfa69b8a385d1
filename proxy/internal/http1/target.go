package http1

import (
	"bytes"
	"iter"
)

// Target is what a request asks for. Its slices may point into the request's head.
type Target struct {
	Method []byte
	Host   []byte // the request's host, without a port; empty: the request names none
	Path   []byte // begins with a slash; empty: there is none, as with CONNECT and OPTIONS *
	Query  []byte // all that follows the path: the query with its "?", and any fragment with its "#"

	// Malformed says that the target has none of HTTP's four forms, or an unknown scheme. Servers then
	// disagree on its path: in "http:/a?://b/c" many read the path "/a", where pen reads "/c".
	Malformed bool

	// The two places where a request can name its host, each with its port; see HasClearHost.
	hostField []byte
	authority []byte // the authority of an absolute URL, or the target of CONNECT
}

var rootPath = []byte("/")

// TargetOf reads a head that a RequestParser has passed on.
func TargetOf(head []byte) (t Target) {
	method, rest, _ := bytes.Cut(head, space)
	uri, _, _ := bytes.Cut(rest, space)
	for name, value := range Fields(head) {
		if equalFold(name, "Host") {
			t.hostField = value
			break
		}
	}
	t.Method = method
	t.Malformed = !isWellFormed(method, uri)
	absolute := false
	switch {
	case uri[0] == '/':
	case equalFold(method, "CONNECT") && IsAuthority(uri):
		t.authority = uri
		uri = nil
	default:
		_, uri, absolute = bytes.Cut(uri, []byte("://"))
		t.authority, uri = cutBefore(uri, "/?#")
	}
	if absolute || len(t.hostField) == 0 {
		t.Host, _ = cutPort(t.authority)
	} else {
		t.Host, _ = cutPort(t.hostField)
	}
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

// cutBefore cuts b before the first occurrence of any of chars.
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
			if !ok || !yield(name, trimOWS(value)) {
				return
			}
		}
	}
}

// Values yields the values of all fields with the given name, in a head that a RequestParser has passed
// on.
func Values(head []byte, name string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, rest := cutLine(head); len(rest) > 0; {
			var line []byte
			line, rest = cutLine(rest)
			if n := len(name); len(line) > n && line[n] == ':' && equalFold(line[:n], name) &&
				!yield(trimBlanks(line[n+1:])) {
				return
			}
		}
	}
}

// IsRead reports whether the method is GET or HEAD.
func (t *Target) IsRead() bool { return string(t.Method) == "GET" || string(t.Method) == "HEAD" }
