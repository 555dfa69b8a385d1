package http1

import (
	"bytes"
	"slices"
)

// This file has the functions with which authentication reads and changes requests and responses.

// SameRequestField reports whether a server may treat two request field names as the same, as CGI does
// with X-Real-IP and X_Real_IP.
func SameRequestField(name []byte, other string) bool { return sameName(name, other, true) }

// EqualFold reports whether b and s are equal, ignoring the case of ASCII letters only.
func EqualFold(b []byte, s string) bool { return equalFold(b, s) }

// IsAuthority reports whether b has only the characters of a host and its port, so that nobody reads a
// part of it as a path, a user or a second host.
func IsAuthority(b []byte) bool {
	for _, c := range b {
		if !isAlphanumeric(c) && c != '.' && c != '-' && c != '_' && c != ':' && c != '[' && c != ']' {
			return false
		}
	}
	return len(b) > 0
}

// PathOf returns the path of a head that a RequestParser has passed on. A fragment stays in the path,
// since many servers do not cut it off. ok is false if servers may disagree on where the path begins,
// and for CONNECT, because the requests in a tunnel are not parsed.
func PathOf(head []byte) (path []byte, ok bool) {
	method := head[:bytes.IndexByte(head, ' ')]
	path = head[len(method)+1:]
	path = path[:slices.IndexFunc(path, func(c byte) bool { return c == ' ' || c == '?' })]
	switch {
	case equalFold(method, "CONNECT"):
		return nil, false
	case bytes.HasPrefix(path, rootPath):
		return path, true
	case string(path) == "*":
		return nil, bytes.HasPrefix(head, []byte("OPTIONS * "))
	}
	scheme, rest, _ := bytes.Cut(path, []byte("://"))
	host, path := cutBefore(rest, "/")
	return path, (equalFold(scheme, "http") || equalFold(scheme, "https")) && IsAuthority(host)
}

// SetFields appends first to out, where first is the first output of FromClient for a server. In the
// head of the appended copy, the given header lines replace all fields with the same names.
func (x *Exchange) SetFields(out, first, lines []byte) []byte {
	begin, end := len(out), int(x.firstHead)-len(crlf)
	line, fields := cutLine(first[:end])
	for out = append(out, line...); len(fields) > 0; {
		if line, fields = cutLine(fields); !hasField(lines, line[:bytes.IndexByte(line, ':')+1]) {
			out = append(out, line...)
		}
	}
	out = append(out, lines...)
	x.firstHead = uint32(len(out) - begin + len(crlf))
	return append(out, first[end:]...)
}

// UserFields returns the header lines for SetFields with which the rules name user, whose password was
// verified after the latest request was edited.
func (x *Exchange) UserFields(user []byte) (lines []byte) {
	e := &x.requests.edits
	rules := e.chain(false)
	names := slices.Concat(rules.entry.userNames, rules.routed.userNames)
	if len(names) == 0 {
		return nil
	}
	v := x.requests.variables(e)
	v.user = string(user)
	for line := range bytes.Lines(rules.appendFields(nil, &v)) {
		if name, _, _ := bytes.Cut(line, []byte(":")); isAnyOf(name, names) {
			lines = append(lines, line...)
		}
	}
	return lines
}

// hasField reports whether one of the header lines begins with start, a field name with its colon.
func hasField(lines, start []byte) bool {
	for ; len(lines) >= len(start); _, lines = cutLine(lines) {
		if bytes.EqualFold(lines[:len(start)], start) {
			return true
		}
	}
	return false
}

// AddCookies adds Set-Cookie lines to the response to the latest request. That response also gets
// "Cache-Control: private".
func (x *Exchange) AddCookies(lines []byte) {
	if e := &x.requests.edits; len(lines) > 0 {
		e.cookies = e.cookies + string(lines)
		e.response = true
	}
}

// withCookies returns the Set-Cookie lines of AddCookies followed by a response's fields. In this order
// a server's own cookie of the same name prevails.
func (e *LastingEdits) withCookies(fields []byte) []byte {
	if e.cookies == "" {
		return fields
	}
	return slices.Concat([]byte(e.cookies), fields)
}

// OnlyValue returns the value of a field, or nil unless the head has exactly one of that name: a server
// might otherwise use a different field from the one that was checked.
func OnlyValue(head []byte, name string) (value []byte) {
	for _, rest := cutLine(head); len(rest) > 0; {
		var line []byte
		line, rest = cutLine(rest)
		if n := len(name); len(line) > n && line[n] == ':' && equalFold(line[:n], name) {
			if value != nil {
				return nil
			}
			value = line[n+1:]
		}
	}
	return trimBlanks(value)
}

// BeginOwn takes the place of FromClient for a GET without a body that pen has written itself.
func (x *Exchange) BeginOwn(head []byte) {
	for value := range Values(head, "Authorization") {
		x.login = x.login || isConnectionLogin(value)
	}
	x.requests.Request, x.begun, x.firstHead = Request{idempotent: true}, true, uint32(len(head))
	x.queue.push(x.requests.Request)
	x.responses.observed().RequestBegun(head)
}
