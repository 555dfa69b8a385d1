package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/admin/replies"
	"pen/internal/health"
)

// tables render replies as tables, by command. They return false if the reply lacks the needed
// fields, as the original's do.
var tables = map[string]func(w io.Writer, reply object, now time.Time) bool{
	"acl":          accessListTable,
	"certificates": certificateTable,
	"client":       clientTable,
	"connections":  connectionTable,
	"events":       eventTable,
	"server": func(w io.Writer, reply object, now time.Time) bool {
		return serverTable(w, object{"servers": []object{reply}, "note": reply["note"]}, now)
	},
	"machine":  serverTable,
	"servers":  serverTable,
	"services": serviceTable,
}

// printTable prints the reply as a table, or as it comes where there is none.
func (r *request) printTable(ctx context.Context, w io.Writer) (ok bool, err error) {
	draw := tables[command(r.words)]
	if draw == nil {
		return r.printText(ctx, w)
	}
	words := r.words
	if f := strings.Fields(strings.Join(words, " ")); len(f) == 2 && f[0] == "acl" { // people want the hits, too
		words = []string{"acl", f[1], "hits"}
	}
	reply, err := r.Ask(ctx, words...)
	if err != nil {
		return false, err
	}
	if o, is := toJSON(r.words, string(reply)).(object); is && !control.Refused(reply) {
		var b bytes.Buffer
		if draw(&b, o, time.Now()) {
			reply = b.Bytes()
		}
	}
	_, err = w.Write(reply)
	return !control.Refused(reply), err
}

// accessListTable draws the entries of a list, and reports whether the reply has any.
func accessListTable(w io.Writer, reply object, _ time.Time) bool {
	entries, _ := reply["entries"].([]object)
	if len(entries) == 0 {
		return false
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(t, "ACL %v\tCLIENTS\n", reply["acl"])
	for _, e := range entries {
		entry := text(e["entry"])
		if entry == "others" {
			entry = "no entry matches"
		}
		fmt.Fprintf(t, "%s\t%v\n", entry, e["hits"])
	}
	_ = t.Flush() // into memory
	return writeNote(w, reply)
}

// connectionTable draws connections, and reports whether the reply has any.
func connectionTable(w io.Writer, reply object, _ time.Time) bool {
	conns, _ := reply["connections"].([]object)
	if len(conns) == 0 {
		return false
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, "CONNECTION\tSERVICE\tCLIENT\tSERVER\tSTATE\tQUIET FOR\tWAITS")
	for _, c := range conns {
		number := text(c["connection"])
		if c["node"] != nil { // a draining one
			number += " on " + text(c["node"])
		}
		state := strings.ReplaceAll(text(c["state"]), "_", " ")
		if c["promoted"] != nil {
			state += ", promoted"
		}
		fmt.Fprintf(t, "%s\t%v\t%v\t%v\t%s\t%s\t%s\n", number, c["service"], c["client"], c["server"], state, span(c["quiet"]), pendingText(c))
	}
	_ = t.Flush() // into memory
	if more := count(reply["more"]); more > 0 {
		fmt.Fprintf(w, "and %d more\n", more)
	}
	return writeNote(w, reply)
}

// pendingText names the side that does not read the bytes that wait for it.
func pendingText(c object) string {
	switch {
	case c["client_owed"] != nil:
		return size(c["client_owed"]) + " for the client"
	case c["server_owed"] != nil:
		return size(c["server_owed"]) + " for the server"
	}
	return "-"
}

// eventTable draws events with the time of day, and the day where it is another one. It
// reports whether the reply has any that can be read.
func eventTable(w io.Writer, reply object, now time.Time) bool {
	events, _ := reply["events"].([]object)
	for _, e := range events {
		at, err := time.Parse(time.RFC3339, text(e["time"]))
		if err != nil {
			return false
		}
		layout := time.TimeOnly
		if at = at.In(now.Location()); at.Format(time.DateOnly) != now.Format(time.DateOnly) {
			layout = time.DateTime
		}
		fmt.Fprintf(w, "%s  %-7s  %s\n", at.Format(layout), e["kind"], e["text"])
	}
	if n, ok := reply["note"].(string); ok {
		fmt.Fprintln(w, n)
	}
	return len(events) > 0
}

// serverTable draws servers, and reports whether the reply has any with a state.
func serverTable(w io.Writer, reply object, now time.Time) bool {
	servers, _ := reply["servers"].([]object)
	if len(servers) == 0 || servers[0]["state"] == nil {
		return false
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	columns := []string{"SERVICE", "SERVER", "NAME", "ADDRESS", "STATE", "CONN", "MAX", "WEIGHT", "PRIO", "BACKUP", "FIRST BYTE", "SENT", "RECEIVED"}
	columns = slices.DeleteFunc(columns, func(c string) bool { // drop unused columns
		key := strings.ToLower(c)
		if c == "FIRST BYTE" {
			key = "first_byte_ms"
		}
		return slices.Contains([]string{"service", "name", "max", "weight", "prio", "backup", "first_byte_ms"}, key) &&
			!slices.ContainsFunc(servers, func(s object) bool { return s[key] != nil && s[key] != int64(0) })
	})
	fmt.Fprintln(t, strings.Join(columns, "\t"))
	for _, s := range servers {
		cells := make([]string, len(columns))
		for i, c := range columns {
			switch c {
			case "ADDRESS":
				cells[i] = endpoint(s)
			case "STATE":
				cells[i] = serverState(s, now)
			case "MAX":
				cells[i] = limit(s)
			case "FIRST BYTE":
				cells[i] = milliseconds(s["first_byte_ms"])
			case "SENT":
				cells[i] = size(s["sx"])
			case "RECEIVED":
				cells[i] = size(s["rx"])
			default:
				cells[i] = text(s[strings.ToLower(c)])
			}
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	_ = t.Flush() // into memory
	return writeNote(w, reply)
}

// writeNote prints the reply's note, if any. It returns true, for its callers to pass on.
func writeNote(w io.Writer, reply object) bool {
	if n, ok := reply["note"].(string); ok {
		fmt.Fprintf(w, "\n%s\n", n)
	}
	return true
}

// limit formats a server's max, and its hard limit for returning clients if set.
func limit(s object) string {
	soft, hard := s["max"], s["hard"]
	switch {
	case soft == nil || soft == int64(0):
		return "-"
	case hard == nil || hard == int64(0):
		return text(soft)
	}
	return text(soft) + "/" + text(hard)
}

// serverState says how a server is.
func serverState(s object, now time.Time) string {
	return withCheck(conditionOf(s).Text(now), text(s["check"]))
}

// withCheck marks a server that is up only because no client has failed to connect to it.
func withCheck(condition, check string) string {
	if condition == "up" && check == "none" {
		return "up (no check)"
	}
	return condition
}

// conditionOf reads the condition in a server's line.
func conditionOf(s object) facts.Condition {
	word := func(key string) string { w, _ := s[key].(string); return w }
	share, _ := s["share"].(int64)
	since, _ := s["since"].(int64)
	c := facts.Condition{
		State:     text(s["state"]),
		Share:     int(share),
		Unchecked: s["check"] == "pending",
		Seconds:   since,
		Why:       word("why"),
		Host:      word("host"),
		By:        word("by"),
	}
	c.Replica = c.State == "failed" && health.WrongRole(strings.ReplaceAll(c.Why, "_", " "))
	if until, err := time.Parse(time.RFC3339, word("until")); err == nil {
		c.Until = &until
	}
	if c.State == "unused" && c.Why == "" {
		c.Why = missing(s)
	}
	return c
}

// missing says why a server without a host name is unusable.
func missing(s object) string {
	if addr, err := netip.ParseAddr(text(s["addr"])); err == nil && !addr.IsUnspecified() {
		return "no port"
	}
	return "no address"
}

// serviceTable draws services, and reports whether the reply has any with a protocol.
func serviceTable(w io.Writer, reply object, _ time.Time) bool {
	services, _ := reply["services"].([]object)
	if len(services) == 0 || services[0]["protocol"] == nil {
		return false
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	columns := []string{"service", "listen", "protocol", "servers", "clients", "conn", "max", "waiting", "state"}
	for _, key := range []string{"further_ports", "queued", "refused_client_conn_max", "refused_client_rate"} {
		if slices.ContainsFunc(services, func(s object) bool { return s[key] != nil }) {
			columns = append(columns, key)
		}
	}
	fmt.Fprintln(t, strings.ToUpper(strings.Join(columns, "\t")))
	for _, s := range services {
		var cells []string
		for _, key := range columns {
			cells = append(cells, text(s[key]))
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	_ = t.Flush() // into memory
	return writeNote(w, reply)
}

// clientTable draws what services know of a client, and reports whether the reply has any.
func clientTable(w io.Writer, reply object, _ time.Time) bool {
	services, _ := reply["services"].([]object)
	if len(services) == 0 {
		return false
	}
	for _, s := range services {
		fmt.Fprintf(w, "%s in service %s\n", reply["client"], s["service"])
		for _, line := range replies.ClientText(s) {
			fmt.Fprintf(w, "  %s\n", line)
		}
	}
	return writeNote(w, reply)
}
