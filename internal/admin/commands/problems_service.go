package commands

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/replies"
)

const notServed = "not served: "

// notServedHere replaces notServed where another node may be serving.
const notServedHere = "not served here: "

// servedText says what the clients of a service get.
func servedText(f *facts.Service) string {
	p, hindered := clientProblem(f)
	switch uncertified := uncertifiedNames(f); {
	case f.Maintenance != "":
		return f.Maintenance
	case hindered:
		return p.Text
	case misunderstandsAll(f):
		return notServed + "its servers do not understand what pen sends"
	case len(uncertified) > 1:
		return fmt.Sprintf("no valid certificate for %s and %d more", uncertified[0], len(uncertified)-1)
	case len(uncertified) == 1:
		return "no valid certificate for " + uncertified[0]
	case f.Responds != 0 && len(f.Routes) == 0 && (len(f.ProtectedPaths) > 0 || f.ChecksClients):
		return fmt.Sprintf("answers admitted requests with %d", f.Responds)
	case f.Responds != 0 && len(f.Routes) == 0:
		return fmt.Sprintf("answers every request with %d", f.Responds)
	}
	return serversText(f)
}

// serversText says how far the servers and connection slots of a service can serve its clients.
func serversText(f *facts.Service) string {
	all, replicas, backups := len(f.Servers), 0, 0
	for i := range f.Servers {
		if v := &f.Servers[i]; v.Condition.Replica {
			replicas++
		} else if v.Backup && v.Condition.GetsClients() {
			backups++
		}
	}
	switch {
	case f.Usable == 0 && f.ChecksIgnored && all == 1:
		return "its server fails its health checks; clients are sent to it anyway"
	case f.Usable == 0 && f.ChecksIgnored:
		return "all servers fail their health checks; clients are sent to them anyway"
	case f.EmergencyOnly:
		return "served only by the emergency server"
	case all == 0 && !f.Serverless:
		return "has no server"
	case f.Usable == 0 && replicas > 0:
		return notServed + noPrimaryText(f)
	case f.Usable == 0 && all == 1:
		return notServed + "its server is not available"
	case f.Usable == 0 && !f.Serverless:
		return fmt.Sprintf("%snone of %d servers is available", notServed, all)
	case f.State == "full":
		return fmt.Sprintf("full: %d of %d connection slots are in use", f.Connections, f.Limit)
	case backups > 0 && backups == f.Usable:
		return "served only by backup servers"
	case f.Usable+replicas < all:
		return fmt.Sprintf("served by %d of %d servers", f.Usable-backups, all)
	}
	return "served"
}

// serviceProblems returns the problems of a service and its servers.
func serviceProblems(s *facts.Service) (all []facts.Problem) {
	if p, ok := clientProblem(s); ok {
		all = append(all, p)
	}
	if lacksServers(s) && s.Maintenance == "" {
		all = append(all, noServerProblem(s))
	} else if s.State == "full" {
		p := facts.Problem{
			Kind: facts.ServiceFull, Severe: true, Service: s.Name, Text: serversText(s),
			Why: "new clients have to wait", Fix: fmt.Sprintf("penctl service %s connections shows who has the slots; conn_max sets their number", s.Name),
		}
		if s.Connections < s.Limit {
			p.Fix = "the node is short of descriptors, and penctl services shows which service has them; raise ulimit -n or LimitNOFILE="
		}
		if s.Listen == "" {
			p.Why = "clients that a route sends to it are refused"
		}
		if s.Waiting > 0 {
			p.Text += fmt.Sprintf(", and %d clients wait", s.Waiting)
		}
		all = append(all, p)
	}
	all = append(all, primaryProblems(s)...)
	for i := range s.Servers {
		v := &s.Servers[i]
		p := facts.Problem{Service: s.Name, Server: strconv.Itoa(v.Number)}
		switch {
		case isBroken(v):
			p.Kind, p.Text = facts.ServerDown, fmt.Sprintf("server %s %s", v.Label(), v.Text)
			if v.Condition.State == "silent" {
				p.Why = "it accepts connections, but has stopped answering them"
				p.Fix = fmt.Sprintf("check whether its program hangs, and use a health check that passes through the application, not only its web server; "+
					"to take it out: penctl service %s server %d state leave", s.Name, v.Number)
			} else if isSecondPrimary(v) {
				p.Why, p.Fix = secondPrimaryAdvice(s, v)
			} else {
				p.Why, p.Fix = failureAdvice(s, v)
				addCheckPort(&p, v)
			}
		case failsRequests(v), failsSlowRequests(v):
			share := fmt.Sprintf("%.0f %% of its last %d requests", 100*v.Latest.ErrorShare, v.Latest.Count)
			if failsRequests(v) {
				share = fmt.Sprintf("%.0f %% of %d requests in the last minute", 100*v.Requests.ErrorShare, v.Requests.Recent)
			}
			p.Kind = facts.ServerErrors
			p.Text = fmt.Sprintf("server %s answered %s with 5xx, or not at all", v.Label(), share)
			p.Why = "it still gets clients, and they get errors"
			p.Fix = "check the server's log"
			if s.Usable > 1 && s.ErrorShare < nearlyAll { // otherwise no better server is left
				p.Fix += fmt.Sprintf("; to take it out: penctl service %s server %d state leave", s.Name, v.Number)
			}
		case v.Slow:
			p.Kind, p.Text = facts.ServerSlow, fmt.Sprintf("server %s is slow: it responds after %s, the others typically after %s",
				v.Label(), replies.Milliseconds(v.FirstByte), replies.Milliseconds(typicalFirstByte(s.Servers).Milliseconds()))
			p.Why, p.Fix = "its clients wait much longer than the others", fmt.Sprintf("check the server; to take it out: penctl service %s server %d state leave", s.Name, v.Number)
		default:
			continue
		}
		if hasExplanation(v) { // the reason and the fix are guesses, which would now mislead
			p.Why = ""
			p.Fix = ""
		}
		all = append(all, p)
	}
	return append(all, causeProblems(s)...)
}

func lacksServers(s *facts.Service) bool {
	return (s.Usable == 0 && !s.Serverless) || s.State == "refusing"
}

// noServerProblem returns the problem of a service in which no server is up.
func noServerProblem(s *facts.Service) facts.Problem {
	p := facts.Problem{Kind: facts.NoServer, Severe: true, Service: s.Name, Text: serversText(s)}
	switch {
	case s.ChecksIgnored:
		p.Kind, p.Severe = facts.ChecksIgnored, !slices.ContainsFunc(s.Servers, acceptsConnections)
		p.Why = "pen cannot tell working servers from broken ones"
		p.Fix = "check the health setting, and what all servers depend on"
	case s.EmergencyOnly:
		p.Kind = facts.EmergencyOnly
		p.Severe = false
	}
	return p
}

// acceptsConnections reports whether a server fails its health checks for another reason than that
// nothing answers at its port.
func acceptsConnections(s facts.Server) bool {
	return s.Condition.State == "failed" && !slices.ContainsFunc([]string{"connection_refused", "no_answer", "no_route", "network_is_unreachable"},
		func(reason string) bool { return strings.HasPrefix(s.Condition.Why, reason) })
}

// isBroken reports whether a server is out of use by failure, rather than by an operator's choice
// or for its role.
func isBroken(s *facts.Server) bool {
	c := s.Condition
	return (c.State == "failed" && !c.Replica && s.PresumedRole == "") || c.State == "silent" || c.Host != ""
}

// A server is slow if its time to the first byte is at least slowFactor times the typical one, and
// long enough for people to notice.
const (
	slowFactor = 10
	slowFrom   = 500 * time.Millisecond
)

// markSlow marks the slow servers. idle reports whether a server has had no traffic lately: its
// mean would stay as it is for ever.
func markSlow(servers []facts.Server, idle func(server int) bool) {
	typical := typicalFirstByte(servers)
	for i := range servers {
		v := &servers[i]
		v.Slow = v.Condition.GetsClients() && v.FirstByteTime() >= max(slowFrom, slowFactor*typical) && !idle(v.Number)
	}
}

// typicalFirstByte returns the median time to the first byte of the servers that are up; of two
// middle values, the lower.
func typicalFirstByte(servers []facts.Server) time.Duration {
	var all []time.Duration
	for i := range servers {
		if t := servers[i].FirstByteTime(); t > 0 && servers[i].Condition.GetsClients() {
			all = append(all, t)
		}
	}
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[(len(all)-1)/2]
}
