package main

import (
	"encoding/json"
	"fmt"
	"html"
	"maps"
	"regexp"
	"strconv"
	"strings"

	"pen/internal/admin/replies"
)

// object is a JSON object. Its members are printed sorted by name.
type object = replies.Object

// Helpers shared with the web page.
var (
	value, pairs, cutNote           = replies.Value, replies.Pairs, replies.CutNote
	text, count, size, milliseconds = replies.Text, replies.Count, replies.Size, replies.Milliseconds
	span, endpoint                  = replies.Span, replies.Endpoint
)

// replyParsers parse the structured replies, ours and the original's, by command. They return false
// for a malformed reply.
var replyParsers = map[string]func(reply string) (any, bool){
	"acl":          accessList,
	"bans":         rows("bans", banRow),
	"certificates": rows("certificates", certificateRow),
	"client":       func(reply string) (any, bool) { return replies.Client(reply) },
	"cluster":      clusterReply,
	"events":       events,
	"server":       server,
	"servers":      rows("servers", serverRow),
	"machine":      rows("servers", serverRow),
	"rebalance":    numbers(`^moved (\d+) of (\d+) clients\n$`, "moved", "clients"),
	"recent":       rows("clients", recentRow),
	"services":     rows("services", serviceRow),
	"connection":   connection,
	"connections":  connectionList,
	"counters":     counters,
	"mode":         mode,
	"status":       status,
	"idle_timeout": numbers(`^Idle timeout: (-?\d+) seconds\n$`, "idle_timeout"),
	"idlers":       numbers(`^Idlers: (-?\d+)/(-?\d+)\n$`, "idlers", "wanted"),
	"socket":       numbers(`^Socket (-?\d+) belongs to connection (-?\d+)\n$`, "socket", "connection"),
	"close":        numbers(`^Forcibly closing connection (-?\d+)\n$`, "closed"),
	"tarpit_acl":   numbers(`^tarpit_acl = (\S+)\n?$`, "tarpit_acl"),
}

// texts are the words whose value stays a text, also when it looks like a
// number.
var texts = map[string]bool{"control": true, "listen": true, "log": true, "metrics": true, "source": true, "web_stats": true}

// toJSON converts a reply to a value for JSON output.
func toJSON(words []string, reply string) any {
	word := command(words)
	if json.Valid([]byte(reply)) && strings.HasPrefix(reply, "{") {
		return json.RawMessage(strings.TrimSuffix(reply, "\n"))
	}
	if o, ok := byService(words, reply); ok {
		return o
	}
	if read := replyParsers[word]; read != nil {
		if v, ok := read(reply); ok {
			return v
		}
	}
	line, isLine := strings.CutSuffix(reply, "\n")
	switch {
	case !isLine || line == "" || strings.Contains(line, "\n"):
	case texts[word]:
		return object{word: line}
	case !strings.Contains(line, " "):
		return object{word: value(line)}
	}
	return object{"reply": reply}
}

// byService reads the reply to a query whose value differs between the services.
func byService(words []string, reply string) (object, bool) {
	if strings.Join(words, " ") != command(words) {
		return nil, false
	}
	lines := map[string]string{}
	for line := range strings.Lines(reply) {
		name, rest, ok := strings.Cut(line, ": ")
		if !ok || strings.Contains(name, " ") || name == "error" || name == "Idlers" {
			return nil, false
		}
		lines[name] += rest
	}
	services := object{}
	for name, own := range lines {
		o, ok := toJSON(append([]string{"service", name}, words...), own).(object)
		if !ok || o["reply"] != nil { // prose with a colon
			return nil, false
		}
		services[name] = o
	}
	return object{"services": services}, len(services) > 0
}

// command returns the word that decides what the reply is.
func command(words []string) string {
	fields := strings.Fields(strings.Join(words, " "))
	if len(fields) > 2 && fields[0] == "service" {
		fields = fields[2:]
	}
	if len(fields) == 0 {
		return ""
	}
	return fields[0]
}

// addr is an address, or null for what has none: an empty slot, and clients on
// Unix sockets.
func addr(s string) any {
	if s == "" || strings.HasPrefix(s, "(unknown address") {
		return nil
	}
	return s
}

// counters reads a name and a value from each line.
func counters(reply string) (any, bool) {
	o := object{}
	for line := range strings.Lines(reply) {
		name, v, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if !ok || strings.Contains(v, " ") {
			return nil, false
		}
		o[name] = value(v)
		if flag, err := strconv.ParseBool(v); err == nil && len(v) > 1 {
			o[name] = flag
		}
	}
	return o, len(o) > 0
}

// rows reads a table with a row in each line.
func rows(name string, row func(line string) (object, bool)) func(string) (any, bool) {
	return func(reply string) (any, bool) {
		table := []object{}
		reply, o := cutNote(reply)
		for line := range strings.Lines(reply) {
			r, ok := row(strings.TrimSuffix(line, "\n"))
			if !ok {
				return nil, false
			}
			table = append(table, r)
		}
		o[name] = table
		return o, true
	}
}

// An address may be a path and so contain any character; the fields after it can not.
var (
	serverLine  = regexp.MustCompile(`^(\d+) addr (.*) (port \d+(?: [a-z_]+ \S+)*)$`)
	recentLine  = regexp.MustCompile(`^(\S*) (connects \d+(?: [a-z_]+ \S+)*)$`)
	serviceLine = regexp.MustCompile(`^(\S+) listen (.*?) (servers \d+(?: [a-z_]+ \S+)*)$`)
)

func banRow(line string) (object, bool) {
	clients, left, ok := strings.Cut(line, " left ")
	return object{"address": clients, "left": value(left)}, ok
}

func serverRow(line string) (object, bool) {
	m := serverLine.FindStringSubmatch(line)
	if m == nil {
		return nil, false
	}
	return pairs(m[3], object{"server": value(m[1]), "addr": addr(m[2])}), true
}

var closedLine = regexp.MustCompile(`^closed (\d+)\n$`)

// server reads what is told of one server.
func server(reply string) (any, bool) {
	reply, o := cutNote(reply)
	if m := closedLine.FindStringSubmatch(reply); m != nil {
		o["closed"] = value(m[1])
		return o, true
	}
	row, ok := serverRow(strings.TrimSuffix(reply, "\n"))
	maps.Copy(o, row)
	return o, ok
}

// clusterReply reads the replies to `cluster close` and `cluster drain NODE check`.
func clusterReply(reply string) (any, bool) {
	if m := closedLine.FindStringSubmatch(reply); m != nil {
		return object{"closed": value(m[1])}, true
	}
	return drainCheck(reply)
}

var eventLine = regexp.MustCompile(`^(\d{4}-\S+) ([a-z]+) (.*)$`)

// events reads a line for each, and what is missing.
func events(reply string) (any, bool) {
	o, all := object{}, []object{}
	for line := range strings.Lines(reply) {
		line = strings.TrimSuffix(line, "\n")
		if m := eventLine.FindStringSubmatch(line); m != nil {
			all = append(all, object{"time": m[1], "kind": m[2], "text": m[3]})
		} else {
			o["note"] = line
		}
	}
	o["events"] = all
	return o, true
}

// connectionList reads a line for each, or how many were closed.
func connectionList(reply string) (any, bool) {
	reply, o := cutNote(reply)
	if m := closedLine.FindStringSubmatch(reply); m != nil {
		o["closed"] = value(m[1])
		return o, true
	}
	all := []object{}
	for line := range strings.Lines(reply) {
		line = strings.TrimSuffix(line, "\n")
		var more int64
		switch n, _ := fmt.Sscanf(line, "and %d more", &more); {
		case n == 1:
			o["more"] = more
		case strings.HasPrefix(line, "connection "):
			all = append(all, pairs(line, object{}))
		case line != "no connections":
			return nil, false
		}
	}
	o["connections"] = all
	return o, true
}

var hitsLine = regexp.MustCompile(`^acl (\S+) (.*) hits (\d+)$`)

// accessList reads the entries with their hits. Without them it stays a text: lines that a file
// takes.
func accessList(reply string) (any, bool) {
	reply, o := cutNote(reply)
	entries := []object{}
	for line := range strings.Lines(reply) {
		m := hitsLine.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		if m == nil {
			return nil, false
		}
		o["acl"] = value(m[1])
		entries = append(entries, object{"entry": m[2], "hits": value(m[3])})
	}
	o["entries"] = entries
	return o, len(entries) > 0
}

func recentRow(line string) (object, bool) {
	m := recentLine.FindStringSubmatch(line)
	if m == nil {
		return nil, false
	}
	return pairs(m[2], object{"client": addr(m[1])}), true
}

func serviceRow(line string) (object, bool) {
	m := serviceLine.FindStringSubmatch(line)
	if m == nil {
		return nil, false
	}
	o := object{"service": m[1], "listen": m[2]}
	if m[2] == "-" {
		o["listen"] = nil
	}
	pairs(m[3], o)
	if o["further_ports"] != nil {
		o["further_ports"] = fmt.Sprint(o["further_ports"]) // a text, even if it is one port
	}
	return o, true
}

var (
	connectionLine = regexp.MustCompile(`^Connection (\d+):\n`)
	assignment     = regexp.MustCompile(`([a-z_]+) = (-?\d+)`)
)

func connection(reply string) (any, bool) {
	m := connectionLine.FindStringSubmatch(reply)
	if m == nil {
		return nil, false
	}
	o := object{"connection": value(m[1])}
	for _, a := range assignment.FindAllStringSubmatch(reply, -1) {
		o[a[1]] = value(a[2])
	}
	return o, true
}

// mode reads "no hash roundrobin ...".
func mode(reply string) (any, bool) {
	o, on := object{}, true
	for w := range strings.FieldsSeq(reply) {
		if w == "no" {
			on = false
			continue
		}
		o[w], on = on, true
	}
	return o, len(o) > 0
}

// numbers reads a sentence with numbers in it.
func numbers(pattern string, names ...string) func(string) (any, bool) {
	sentence := regexp.MustCompile(pattern)
	return func(reply string) (any, bool) {
		m := sentence.FindStringSubmatch(reply)
		if m == nil {
			return nil, false
		}
		o := object{}
		for i, name := range names {
			o[name] = value(m[i+1])
		}
		return o, true
	}
}

var (
	pageHeading = regexp.MustCompile(`Time (\S+ \S+), (\d+) servers, (-?\d+) current`)
	pageClients = regexp.MustCompile(`Max number of clients: (\d+)`)
	pageConns   = regexp.MustCompile(`Number of connections: (\d+) max, (\d+) used, (-?\d+) last`)
	pageCell    = regexp.MustCompile(`<td[^>]*>([^<]*)</td>`)
)

// status reads the status page: its sentences, and its three tables.
func status(page string) (any, bool) {
	heading := pageHeading.FindStringSubmatch(page)
	clients := pageClients.FindStringSubmatch(page)
	conns := pageConns.FindStringSubmatch(page)
	tables := strings.Split(page, "<table")
	if heading == nil || clients == nil || conns == nil || len(tables) != 4 {
		return nil, false
	}
	return object{
		"time": heading[1], "current": value(heading[3]), "clients_max": value(clients[1]),
		"conn_max": value(conns[1]), "conn_used": value(conns[2]), "conn_last": value(conns[3]),
		"servers": pageTable(tables[1]), "clients": pageTable(tables[2]), "connections": pageTable(tables[3]),
	}, true
}

// pageTable reads rows of cells; the first row has the names.
func pageTable(text string) []object {
	table := []object{}
	var names []string
	for row := range strings.SplitSeq(text, "<tr>") {
		cells := pageCell.FindAllStringSubmatch(row, -1)
		switch {
		case len(cells) == 0:
			continue
		case names == nil:
			for _, c := range cells {
				names = append(names, name(c[1]))
			}
			continue
		}
		o := object{}
		for i, c := range cells[:min(len(cells), len(names))] {
			o[names[i]] = cell(names[i], html.UnescapeString(c[1]))
		}
		table = append(table, o)
	}
	return table
}

// name makes a column's heading a name: "last server" becomes last_server,
// "age(secs)" age.
func name(heading string) string {
	heading, _, _ = strings.Cut(heading, "(")
	return strings.ReplaceAll(heading, " ", "_")
}

func cell(name, text string) any {
	if name == "address" {
		return addr(text)
	}
	return value(text)
}
