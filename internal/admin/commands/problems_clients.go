package commands

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// Healthy servers do not prove that clients are served: a setting may keep them out, or their
// requests may fail. What is found here is only reported, and never moves an address.

// nearlyAll is the share of failures from which a service no longer counts as served.
const nearlyAll = 0.9

// clientProblem returns what keeps the clients of a service from its servers. A known cause comes
// before the measured failures, which are its symptoms.
func clientProblem(s *facts.Service) (p facts.Problem, found bool) {
	p = facts.Problem{Service: s.Name, Severe: true}
	penctl := "penctl service " + s.Name
	switch {
	case s.Maintenance != "":
		return p, false
	case s.DeniesAll:
		p.Kind, p.Text = facts.AllDenied, notServed+"client_acl denies every client"
		p.Why, p.Fix = "an address that matches no entry gets the opposite of the last one", penctl+" client_acl shows which access list to correct"
	case s.Responds >= http.StatusBadRequest && !s.Serverless: // without servers, that is its purpose
		p.Kind, p.Text = facts.FixedResponse, fmt.Sprintf("%srespond answers with %d instead of the servers", notServed, s.Responds)
		p.Severe = s.Responds >= http.StatusInternalServerError
		p.Why, p.Fix = "clients get an error", penctl+" no respond; for planned work: "+penctl+" maintenance"
	case lacksServers(s) && noServerProblem(s).Severe, s.State == "full", len(uncertifiedNames(s)) > 0:
		return p, false
	case len(failingGateways(s)) > 0:
		return gatewayProblem(s), true
	case s.ErrorShare >= nearlyAll:
		p.Kind, p.Text = facts.RequestsFail, fmt.Sprintf("%s%.0f %% of the latest requests failed", notServed, 100*s.ErrorShare)
		if s.ErrorShareStale {
			p.Severe = false
			p.Text = strings.TrimPrefix(p.Text, notServed) + ", and none has come for 10 minutes"
		}
		p.Why = "the servers answer with 5xx, or not at all"
		p.Fix = "check the servers' logs, and what they all depend on"
	case s.Abandoned != "":
		p.Kind = facts.RequestsHang
		p.Text = "nearly all requests get no response before their clients give up"
		p.Severe = s.Abandoned == facts.Critical
		if p.Severe {
			p.Text = notServed + p.Text
		}
		p.Why = "the servers accept requests, but seem to hang"
		p.Fix = "check what all servers depend on; response_timeout limits the wait"
	case s.RefusedShare >= nearlyAll:
		p.Kind, p.Text = facts.ClientsRefused, fmt.Sprintf("%.0f %% of the latest clients were refused", 100*s.RefusedShare)
		p.Severe = false // any unwanted client can cause it
		p.Why = "a limit, an access list, a weight of 0 or a TLS setting may keep the wrong clients out"
		p.Fix = "penctl events shows who was refused, and why"
		if len(s.Hints) > 0 {
			p.Fix = "penctl doctor shows a likely cause in its notes; " + p.Fix
		}
	default:
		return p, false
	}
	return p, true
}

// addSettingFacts adds the settings that decide what the clients of s get.
func addSettingFacts(f *facts.Service, v *state.View, s *state.Service) {
	f.Responds, f.Routes, f.RouteStatuses = int(s.HTTP.Respond), map[string]string{}, map[string]int{}
	f.DeniesAll = (s.HasServers() || len(s.Routes) > 0) && s.Abuse == nil && v.DeniesAll(s.ClientACL)
	f.Maintenance, f.ProtectedPaths = maintenanceText(v, s), protectedPaths(s.Restrictions)
	f.ChecksClients = checksClients(v, s)
	f.RedirectsToHTTPS = s.HTTP.RedirectPort != 0
	for pattern, route := range s.Routes {
		if route.Answer != "" {
			f.RouteStatuses[pattern] = route.OwnAnswer().Status()
			continue
		}
		f.Routes[pattern] = route.To
		if route.Passthrough {
			f.Passthrough = append(f.Passthrough, pattern)
		}
		if status := fixedStatus(v.Service(route.To)); status != 0 {
			f.RouteStatuses[pattern] = status
		}
	}
	slices.Sort(f.Passthrough)
	if s.TLS.AsksClients() && v.BehindTLS()[s.Name] {
		f.ClientCertificate = s.Format(state.OptTLSClient)
	}
	for _, d := range s.Diverts {
		f.Diverts = append(f.Diverts, facts.Divert{Condition: config.PublicCondition(d.Condition), Service: d.To, Status: fixedStatus(v.Service(d.To))})
	}
}

// checksClients reports whether the client_acl of s has entries.
func checksClients(v *state.View, s *state.Service) bool {
	list := v.List(s.ClientACL)
	return list != nil && len(list.Entries) > 0
}

// fixedStatus returns the status with which s answers every request, or 0. s may be nil.
func fixedStatus(s *state.Service) int {
	if s == nil || !s.HTTP.AnswersAll() {
		return 0
	}
	return cmp.Or(int(s.HTTP.Respond), s.HTTP.RedirectTo.Status)
}

// maintenanceText returns facts.Service.Maintenance. A service without a listener is also in
// maintenance if all that route to it are.
func maintenanceText(v *state.View, s *state.Service) string {
	m := s.HTTP.Maintenance
	if !m.On && s.Listen.Text == "" {
		for _, entry := range entriesOf(v, s) {
			if m = entry.HTTP.Maintenance; !m.On {
				break
			}
		}
	}
	switch {
	case !m.On:
		return ""
	case m.Except.None():
		return "in maintenance"
	}
	return fmt.Sprintf("in maintenance, except for access list %v", m.Except)
}

// The series of a service in Handler.outcomeWindow.
func requestsKey(s *state.Service) history.Key   { return history.Key{Service: s.Name, Server: 0} }
func clientsKey(s *state.Service) history.Key    { return history.Key{Service: s.Name, Server: 1} }
func choicesKey(s *state.Service) history.Key    { return history.Key{Service: s.Name, Server: 2} }
func abandonedKey(s *state.Service) history.Key  { return history.Key{Service: s.Name, Server: 3} }
func widespreadKey(s *state.Service) history.Key { return history.Key{Service: s.Name, Server: 4} }
func gatewayKey(s *state.Service) history.Key    { return history.Key{Service: s.Name, Server: 5} }

// outcomes counts the requests that went to the servers of s, and the clients of s, with refusals as
// errors. Each request also counts as a client: a few kept connections may carry all the traffic.
func (h *Handler) outcomes(s *state.Service, figures *proxy.ServiceStats) (requests, clients history.Requests) {
	for server, c := range h.responses(s) {
		if server != state.None && server != state.Abuse {
			requests = requests.Plus(requestsOf(&c))
		}
	}
	clients.Total = figures.Accepted + requests.Total
	for reason, n := range figures.Refused {
		switch reason {
		case "banned", "tls_revoked", "path", "auth", "misdirected": // the operator intends these refusals
		case "no_server", "all_down", "tls_certificate":
			// These are reported as problems of their own, which end with the repair.
		case authUnavailable:
			if len(s.Restrictions.Values(state.RestrictForward)) == 0 { // else see gatewayProblem
				clients.Errors += n
			}
		default:
			clients.Errors += n
		}
	}
	return requests, clients
}

// authUnavailable is the reason for refusing a request whose credentials could not be checked.
const authUnavailable = "auth_unavailable"

// gatewayOutcomes counts the requests that s has got, with those that no gateway has judged as errors.
func (h *Handler) gatewayOutcomes(s *state.Service, figures *proxy.ServiceStats) history.Requests {
	all := history.Requests{Total: h.routedRequests(s).Total, Errors: figures.Refused[authUnavailable]}
	for _, c := range h.responses(s) {
		all.Total += c.Total()
	}
	return all
}

// choices counts the attempts to select a server for s. An attempt that found no server is an error.
func (h *Handler) choices(from statsSource, s *state.Service, figures *proxy.ServiceStats, requests history.Requests) history.Requests {
	failed := figures.Refused["no_server"]
	all := history.Requests{Total: failed + requests.Total, Errors: failed}
	servers := h.serverStats(from, s.Name)
	for i := range servers {
		all.Total += servers[i].Attempts
	}
	return all
}

// onlySelectiveServers reports whether servers are up, but each may turn a client away by its access
// list or a weight of 0.
func onlySelectiveServers(f *facts.Service, v *state.View, s *state.Service) bool {
	weighted := slices.ContainsFunc(f.Servers, func(server facts.Server) bool { return server.Weight > 0 })
	return f.Usable > 0 && !slices.ContainsFunc(f.Servers, func(server facts.Server) bool {
		list := v.List(s.Servers[s.Numbers.Slot(server.Number)].ACL)
		return server.Condition.GetsClients() && (server.Weight > 0 || !weighted) && list != nil && len(list.Entries) == 0
	})
}

// outcomeCounts returns the outcomes of all services.
func (h *Handler) outcomeCounts(from statsSource) map[history.Key]history.Requests {
	all := map[history.Key]history.Requests{}
	for _, s := range h.State.View().Services {
		figures := from.Stats(s.Name)
		all[requestsKey(s)], all[clientsKey(s)] = h.outcomes(s, &figures)
		all[choicesKey(s)] = h.choices(from, s, &figures, all[requestsKey(s)])
		all[gatewayKey(s)] = h.gatewayOutcomes(s, &figures)
		maps.Copy(all, waitSeries(s, h.Proxy.Waits(s.Name)))
	}
	return all
}

func (h *Handler) addOutcomeFacts(from statsSource, f *facts.Service, s *state.Service, figures *proxy.ServiceStats) {
	requests, clients := h.outcomes(s, figures)
	if o := h.latestOfServices.Outcomes(requestsKey(s), requests, time.Now()); o.Count >= minJudgedRequests {
		f.ErrorShare = o.ErrorShare
		f.ErrorShareStale = o.ErrorShare > 0 && o.Idle > staleVerdict
	}
	if len(s.Restrictions.Values(state.RestrictForward)) > 0 {
		f.GatewayErrorShare = h.outcomeWindow.LatestErrorShare(gatewayKey(s), h.gatewayOutcomes(s, figures), minJudgedRequests)
	}
	f.Abandoned = abandonedLevel(&h.outcomeWindow, s, h.Proxy.Waits(s.Name))
	f.RefusedShare = h.outcomeWindow.LatestErrorShare(clientsKey(s), clients, minJudgedRequests)
	if onlySelectiveServers(f, h.State.View(), s) {
		f.RefusedShare = max(f.RefusedShare, h.outcomeWindow.LatestErrorShare(choicesKey(s), h.choices(from, s, figures, requests), minJudgedRequests))
	}
}
