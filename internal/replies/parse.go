// Package replies reads what the control port answers, and says it to people: penctl and the page for browsers have the
// same sentences.
package replies

import (
	"strconv"
	"strings"
)

// Object is a part of a reply, by the words that it has.
type Object = map[string]any

// Value is a number where it is one.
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

// CutNote takes away the line in which a node of a cluster says whose figures these are.
func CutNote(reply string) (string, Object) {
	last := strings.LastIndexByte(strings.TrimSuffix(reply, "\n"), '\n') + 1
	if !strings.HasPrefix(reply[last:], "figures of ") {
		return reply, Object{}
	}
	return reply[:last], Object{"note": strings.TrimSuffix(reply[last:], "\n")}
}

// Client reads a line for each service, and those of connections behind it.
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
