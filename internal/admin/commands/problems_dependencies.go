package commands

import (
	"fmt"
	"maps"
	"slices"

	"pen/internal/admin/facts"
	"pen/internal/base/textfmt"
)

// A service may be sound and still serve nobody: its clients also need its gateways, its targets, and the
// listeners that route to it.

// servesNobody reports whether s has a severe problem.
func servesNobody(s *facts.Service) bool {
	return slices.ContainsFunc(serviceProblems(s), func(p facts.Problem) bool { return p.Severe })
}

// servicesByName returns pointers into all.
func servicesByName(all []facts.Service) map[string]*facts.Service {
	byName := make(map[string]*facts.Service, len(all))
	for i := range all {
		byName[all[i].Name] = &all[i]
	}
	return byName
}

// markUnservedGateways sets the UnservedGateways of each service. A gateway in maintenance takes no queries.
func markUnservedGateways(all []facts.Service) {
	byName := servicesByName(all)
	for i := range all {
		s := &all[i]
		for _, name := range gatewaysOf(s) {
			if gateway := byName[name]; gateway != nil && (gateway.Maintenance != "" || failsQueries(gateway)) {
				s.UnservedGateways = append(s.UnservedGateways, name)
			}
		}
		if len(s.UnservedGateways) > 0 {
			s.Text = servedText(s)
		}
	}
}

// failsQueries reports whether the servers of a gateway fail. Its other problems are about its own clients,
// since no rule of it applies to a query.
func failsQueries(gateway *facts.Service) bool {
	return (lacksServers(gateway) && noServerProblem(gateway).Severe) ||
		(gateway.ErrorShare >= nearlyAll && !gateway.ErrorShareStale) ||
		misunderstandsAll(gateway)
}

// gatewaysOf returns the services that the `auth forward` lines of s ask, sorted.
func gatewaysOf(s *facts.Service) (names []string) {
	for _, p := range s.ProtectedPaths {
		if p.Gateway != "" {
			names = append(names, p.Gateway)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// failingGateways returns the gateways of s that are known to fail. If only its requests show a failure,
// it may be any of them.
func failingGateways(s *facts.Service) []string {
	if len(s.UnservedGateways) == 0 && s.GatewayErrorShare >= nearlyAll {
		return gatewaysOf(s)
	}
	return s.UnservedGateways
}

// gatewayProblem returns the problem of a service with failingGateways. It is severe if they guard all
// paths, or nearly all requests.
func gatewayProblem(s *facts.Service) facts.Problem {
	names := failingGateways(s)
	guardsAll := func(p facts.ProtectedPath) bool { return p.Path == "/" && slices.Contains(names, p.Gateway) }
	p := facts.Problem{
		Kind:    facts.GatewayDown,
		Severe:  slices.ContainsFunc(s.ProtectedPaths, guardsAll) || s.GatewayErrorShare >= nearlyAll,
		Service: s.Name,
		Text:    "its gateway " + textfmt.Or(names) + " gives no verdict",
		Why:     "the requests that need its verdict get status 503",
		Fix:     fmt.Sprintf("penctl service %s servers shows the state of the gateway", names[0]),
	}
	if p.Severe {
		p.Text = notServed + p.Text
	} else {
		p.Text = "some paths are not served: " + p.Text
	}
	return p
}

// targetsOf returns the services of the routes and `divert` lines of s, sorted.
func targetsOf(s *facts.Service) []string {
	names := slices.Collect(maps.Values(s.Routes))
	for _, d := range s.Diverts {
		names = append(names, d.Service)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// markUnservedTargets gives each listener the health of its targets. The problem is theirs, and is listed
// once. A target that answers by itself does not count as a way to serve clients.
func markUnservedTargets(all []facts.Service) {
	byName := servicesByName(all)
	for i := range all {
		s := &all[i]
		servesSome := !s.Serverless
		for _, name := range targetsOf(s) {
			switch target := byName[name]; {
			case target == nil:
			case servesNobody(target):
				s.UnservedTargets = append(s.UnservedTargets, name)
			case !target.Serverless:
				servesSome = true
			}
		}
		if len(s.UnservedTargets) == 0 || s.Level == facts.Critical || s.Maintenance != "" {
			continue
		}
		if servesSome {
			s.Level = facts.Warning
			s.Text = "partly served: " + unservedTargetsText(s.UnservedTargets)
		} else {
			s.Level = facts.Critical
			s.Text = notServed + unservedTargetsText(s.UnservedTargets)
		}
	}
}

func unservedTargetsText(names []string) string {
	if len(names) == 1 {
		return "its target " + names[0] + " fails"
	}
	return fmt.Sprintf("%d of its targets fail", len(names))
}

// markClosedRoutes reports a service without a listener as not served if all that route to it deny
// everybody. The problem is theirs, and is listed once.
func markClosedRoutes(all []facts.Service) {
	open := map[string]bool{}
	for i := range all {
		for _, to := range all[i].Routes {
			open[to] = open[to] || !all[i].DeniesAll
		}
		for _, d := range all[i].Diverts {
			open[d.Service] = open[d.Service] || !all[i].DeniesAll
		}
	}
	for i := range all {
		s := &all[i]
		if isOpen, routed := open[s.Name]; routed && !isOpen && s.Listen == "" && s.Maintenance == "" && s.Level != facts.Critical {
			s.Level, s.Text = facts.Critical, notServed+"the services that route to it deny every client"
		}
	}
}
