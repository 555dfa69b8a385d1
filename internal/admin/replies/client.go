package replies

import (
	"fmt"
	"strings"

	"pen/internal/admin/facts"
)

// reasons say why a client has a server, or would get it.
var reasons = map[string]string{
	"roundrobin": "by round robin", "hash": "by the hash of its address", "weight": "by weight", "leastconn": "by the fewest connections", "prio": "by priority", "known": "the one that it has", "follow": "the machine that it has in another service",
	"weighted_roundrobin": "by weighted round robin", "failover": "because the first choice is not available", "emergency": "because no other is available", "abuse": "since client_acl denies it",
	"key": "for a request without the key; any other goes by the hash of its key",
}

// ClientText describes a client in one of the services parsed by Client, one sentence per line.
func ClientText(s Object) (lines []string) {
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	if s["known"] != "yes" {
		say("not known")
	} else {
		if s["server"] == "none" {
			say("known, and has no server")
		} else {
			say("has server %s%s", clientServer(s), sinceAndWhy(s))
		}
		say("came last %s; %v connects, %s sent to it, %s received", Ago(s["used"]), s["connects"], bytesText(s["sx"]), bytesText(s["rx"]))
	}
	if s["server_state"] != nil && s["server"] != "none" {
		say("%s", serverSpeed(s))
	}
	switch why := Text(s["why"]); why {
	case "denied", "none", "-":
	default:
		say("would get server %v now, %s", s["next"], reasons[why])
	}
	if cookie := s["cookie"]; cookie != nil {
		say("a request with the cookie %v goes to that cookie's server instead", cookie)
	}
	if line := refusalText(s); line != "" {
		say("%s", line)
	}
	if status, ok := s["service_status"].(string); ok {
		say("status of the service: %s", strings.ReplaceAll(status, "_", " "))
	}
	if s["refused"] != nil {
		say("was turned away %s: %s", Ago(s["refused"]), facts.RefusalText(Text(s["refused_why"])))
	}
	say("has %s now", connections(s))
	return lines
}

// HasMet reports whether one of the services parsed by Client knows the client, has a connection of it, or has
// refused it.
func HasMet(s Object) bool {
	return s["known"] == "yes" || Count(s["conn"]) > 0 || s["refused"] != nil
}

// bytesText is Size with a unit, for a sentence.
func bytesText(v any) string {
	size := Size(v)
	number := strings.TrimRight(size, "KMGTP")
	return number + " " + strings.Replace(size[len(number):], "K", "k", 1) + "B"
}

// serverSpeed reports how the client's server is, and whether it is slower than the others.
func serverSpeed(s Object) string {
	line := fmt.Sprintf("server %v is %v", s["server"], s["server_state"])
	if why, ok := s["server_why"].(string); ok {
		line += " (" + strings.ReplaceAll(why, "_", " ") + ")"
	}
	if s["first_byte_ms"] != nil {
		line += ", and answers after " + Milliseconds(s["first_byte_ms"])
	}
	if s["others_min_first_byte_ms"] != nil {
		line += "; the others after " + Milliseconds(s["others_min_first_byte_ms"]) + " to " + Milliseconds(s["others_max_first_byte_ms"])
	} else if s["others_first_byte_ms"] != nil {
		line += "; the others after " + Milliseconds(s["others_first_byte_ms"])
	}
	return line
}

// refusalText says whether and why the client would be refused now.
func refusalText(s Object) string {
	switch why := Text(s["refusal"]); why {
	case "nothing":
		switch s["paths"] {
		case "closed":
			return "may connect, but `path / deny` refuses its requests"
		case "restricted":
			return "may connect; the path and auth lines decide about each request"
		}
		return "nothing refuses it"
	case "-": // an older pen, or direct server return
		switch s["why"] {
		case "denied":
			return "would be refused now: client_acl denies it"
		case "none":
			return "would get no server now: none is available"
		}
		return ""
	case "denied":
		if entry, ok := s["entry"].(string); ok {
			return fmt.Sprintf("would be refused now: access list %v has %q", s["list"], strings.ReplaceAll(entry, "_", " "))
		}
		return fmt.Sprintf("would be refused now: access list %v does not permit it", s["list"])
	case "banned":
		if s["ban_left"] == "forever" {
			return fmt.Sprintf("would be refused now: %v is banned until penctl unban", s["ban"])
		}
		return fmt.Sprintf("would be refused now: %v is banned for another %s", s["ban"], Span(s["ban_left"]))
	case "maintenance":
		return "would get status 503 now: the service is in maintenance"
	case "respond":
		return fmt.Sprintf("would get status %v now: the service has respond", s["status"])
	case "firewall":
		return "would get no response now: the firewall drops the service's port; see penctl doctor"
	case "full":
		return "would have to wait now: " + facts.RefusalText(why)
	default:
		line := "would be refused now: " + facts.RefusalText(why)
		if s["limit"] != nil {
			line += fmt.Sprintf(" (%s %v)", why, s["limit"])
		}
		return line
	}
}

// connections formats the client's connection count and some of the connection numbers.
func connections(s Object) string {
	conns, _ := s["connections"].([]Object)
	var some []string
	for _, c := range conns {
		one := Text(c["connection"])
		if c["node"] != nil {
			one += " on " + Text(c["node"])
		}
		if state := Text(c["state"]); state != "open" {
			one += " (" + strings.ReplaceAll(state, "_", " ") + ")"
		}
		switch {
		case c["client_owed"] != nil:
			one += " (the client does not take " + bytesText(c["client_owed"]) + " that wait for it)"
		case c["server_owed"] != nil:
			one += " (the server does not take " + bytesText(c["server_owed"]) + " that wait for it)"
		}
		some = append(some, one)
	}
	switch n := Count(s["conn"]); {
	case n == 0:
		return "no connections"
	case n == 1 && len(some) == 1:
		return "connection " + some[0]
	case n > int64(len(some)):
		return fmt.Sprintf("%d connections, among them %s", n, strings.Join(some, ", "))
	default:
		return "connections " + strings.Join(some, ", ")
	}
}

// clientServer names the server that a client has.
func clientServer(s Object) string {
	line := Text(s["server"])
	if name, ok := s["name"].(string); ok {
		line += " " + name
	}
	if s["addr"] != nil {
		line += " (" + Endpoint(s) + ")"
	}
	return line
}

// sinceAndWhy says since when and why the client has its server, if this node knows.
func sinceAndWhy(s Object) string {
	if s["since"] == nil {
		return ", from before this node served it"
	}
	line := " for " + Span(s["since"])
	if why := reasons[Text(s["got"])]; why != "" {
		line += ", " + why
	}
	return line
}
