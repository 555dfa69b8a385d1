package importer

import (
	"strconv"
	"strings"
)

// choice says which server a client gets: by `balance`, and whether clients come back to theirs.
// cookie says that the service has one for that.
func (h *haproxy) choice(s *service, back *proxy, servers []backendServer, clustered, cookie bool) {
	balance, at := "roundrobin", back.at
	if from := back.get("balance"); from != nil && len(from.words) > 1 {
		if balance, at = from.arg(1), from.at; !balances[balance] {
			h.notes.add(danger, at, "balance "+balance, "pen chooses by the client's address, or in turn, and not by what is asked for")
			balance = "roundrobin"
		}
	}
	back.get("hash-type")
	if inOrder(servers) {
		h.memory(&service{}, back) // of which there is no need
		s.say(at, "roundrobin")
		s.say(at, "prio")
		return
	}
	remembered := h.memory(s, back) || balance == "source"
	regular := regularServers(servers)
	weighted := differ(regular)
	switch {
	case cookie && (remembered || weighted && balance != "leastconn" && balance != "first"):
		h.notes.add(danger, at, "cookie", "a browser without the cookie gets a server in turn, or with `leastconn` by connections and weight: its address does not count")
		if balance = "roundrobin"; weighted {
			balance = "leastconn"
		}
		remembered, s.table = false, ""
	case !remembered && !cookie:
		s.say(at, "roundrobin")
	}
	switch balance {
	case "roundrobin", "static-rr", "random":
		switch {
		case weighted && remembered: // in proportion to the weights
			s.say(at, "hash", "machine")
		case weighted:
			s.say(at, "hash")
		case remembered && clustered:
			s.say(at, "no", "hash")
		}
	case "leastconn":
		s.say(at, "leastconn")
		for _, v := range regular {
			v.drained = v.weight == 0 // which would count as 1
		}
	case "source": // backends with the same servers agree
		s.say(at, "hash", "machine")
	case "first":
		for i, v := range regular {
			v.prio = i + 1
		}
		s.say(at, "prio")
	}
	weigh(regular, weighted)
}

// inOrder gives servers their place where one has all clients, and the others wait for its
// failure: as for databases. It reports whether that is so.
func inOrder(servers []backendServer) bool {
	regular := regularServers(servers)
	if len(regular) != 1 || len(servers) == 1 {
		return false
	}
	for _, b := range servers { // one without a check has another purpose, such as a page that says sorry
		if b.checked != servers[0].checked {
			return false
		}
	}
	next := 2
	for i := range servers {
		if v := &servers[i]; v.backup {
			v.backup, v.prio = false, next
			next++
		}
		weigh([]*server{&servers[i].server}, false)
	}
	regular[0].prio = 1
	return true
}

// regularServers are those that get clients all the time: all, if none is there for that.
func regularServers(servers []backendServer) (regular []*server) {
	for _, backup := range []bool{false, true} {
		for i := range servers {
			if servers[i].backup == backup {
				regular = append(regular, &servers[i].server)
			}
		}
		if len(regular) > 0 {
			break
		}
	}
	return regular
}

var balances = words("roundrobin static-rr random leastconn source first")

// memory says for how many clients and how long their server is remembered. It reports whether
// haproxy remembers any.
func (h *haproxy) memory(s *service, back *proxy) bool {
	remembered := false
	for _, name := range []string{"stick on", "stick match", "stick store-request"} {
		from := back.get(name)
		if from == nil {
			continue
		}
		remembered, s.table = true, back.name
		if from.arg(3) == "table" {
			s.table = from.arg(4)
		}
		if from.arg(2) != "src" {
			h.notes.add(danger, from.at, from.subject(3), noCookie)
		}
	}
	table := h.tableOwner(back, s.table).get("stick-table")
	if table == nil {
		return remembered
	}
	if !remembered {
		h.notes.add(danger, table.at, "stick-table", noRates)
		return false
	}
	for i := 1; i+1 < len(table.words); i++ {
		switch value := table.arg(i + 1); table.arg(i) {
		case "size":
			if n, err := parseSize(value); err != nil {
				h.notes.mistake(table.pos(i+1), "stick-table size %v", err)
			} else if n > 0 {
				s.say(table.at, "clients_max", strconv.Itoa(min(n, 4_000_000)))
			}
		case "expire":
			if n, err := parseDuration(value); err != nil {
				h.notes.mistake(table.pos(i+1), "stick-table expire %v", err)
			} else {
				s.say(table.at, "tracking", strconv.Itoa(n))
			}
		case "store":
			if strings.Contains(value, "rate") || strings.Contains(value, "cur") {
				h.notes.add(danger, table.at, "store "+value, noRates)
			}
		}
	}
	return true
}

// tableOwner is the section that has the stick table of that name, or else back.
func (h *haproxy) tableOwner(back *proxy, table string) *proxy {
	for _, p := range h.proxies {
		if p.name != table || p.set["stick-table"] == nil {
			continue
		}
		if p.kind == "backend" && len(p.servers) == 0 { // it is there for the table alone
			p.used()
		}
		return p
	}
	return back
}
