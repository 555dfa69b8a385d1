// Package replies parses replies of the control port and formats them for people, so that penctl
// and the web page use the same wording.
package replies

import (
	"strconv"
	"strings"
)

// Object is a parsed part of a reply, as keys and values.
type Object = map[string]any

// Value returns s as a number if it is one, else as a string.
func Value(s string) any {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		return n
	}
	return s
}

// Pairs adds "key value key value" to o.
func Pairs(s string, o Object) Object {
	fields := strings.Fields(s)
	for i := 0; i+1 < len(fields); i += 2 {
		o[fields[i]] = Value(fields[i+1])
	}
	return o
}

// CutNote removes the last line of a reply if it says which node the figures are from, and returns
// it under the key "note".
func CutNote(reply string) (string, Object) {
	last := strings.LastIndexByte(strings.TrimSuffix(reply, "\n"), '\n') + 1
	if !strings.HasPrefix(reply[last:], "figures of ") {
		return reply, Object{}
	}
	return reply[:last], Object{"note": strings.TrimSuffix(reply[last:], "\n")}
}

// Client parses the reply to `client`: a line for each service, followed by its connections.
func Client(reply string) (Object, bool) {
	reply, o := CutNote(reply)
	services := []Object{}
	for line := range strings.Lines(reply) {
		first, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if n := len(services); first == "connection" && n > 0 {
			c := Pairs("connection "+rest, Object{})
			conns, _ := services[n-1]["connections"].([]Object)
			services[n-1]["connections"] = append(conns, c)
			continue
		}
		s := Pairs(rest, Object{})
		if s["service"] == nil {
			return nil, false
		}
		o["client"] = first
		services = append(services, s)
	}
	o["services"] = services
	return o, len(services) > 0
}
