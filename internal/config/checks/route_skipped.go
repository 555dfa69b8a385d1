package checks

import (
	"maps"
	"slices"
	"strings"

	"pen/state"
)

// A client takes only one route. So if a route's target listens and has routes of its own, the target's
// routes apply to the clients of its own port, but not to the clients that were routed to it.

// skippedRoutes reports a route of s that skips a route of its target, once for each target. A route
// that protects something is named before the others.
func (c *checkRun) skippedRoutes(s *state.Service) {
	if s.Listen.Text == "" || len(s.Routes) == 0 {
		return
	}
	for _, to := range c.View.Reachable(s) {
		if !hasOwnRoutes(to, s) {
			continue
		}
		if skip := c.worstSkip(s, c.routesTo(s, to), to); skip != nil {
			c.reportf(skip.guards, position{s.Name, "route " + skip.by.pattern, 0},
				"route %s skips route %s of service %s, since a client takes only one: add `route %s %v` here, or the same with service %[3]s if that is intended",
				skip.by.pattern, skip.skipped.pattern, to.Name, skip.lacking, routeText(skip.skipped.Route))
		}
	}
}

// hasOwnRoutes reports whether to, a target of the service from, listens and routes its own clients.
func hasOwnRoutes(to, from *state.Service) bool {
	return to.Name != from.Name && to.Listen.Text != "" && len(to.Routes) > 0
}

type skippedRoute struct {
	by, skipped parsedRoute
	lacking     string // the pattern of the requests that match both
	guards      bool
}

// serviceRoutes are the routes of a service, in the order of their patterns.
type serviceRoutes struct {
	all      []parsedRoute
	byTarget map[string][]parsedRoute
}

// routesOfService returns the routes of s, which it parses only once. The caller must not change them.
func (c *checkRun) routesOfService(s *state.Service) *serviceRoutes {
	if c.routesOf == nil {
		c.routesOf = map[string]*serviceRoutes{}
	}
	if c.routesOf[s.Name] == nil {
		routes := &serviceRoutes{all: parseRoutes(s), byTarget: map[string][]parsedRoute{}}
		for _, r := range routes.all {
			routes.byTarget[r.To] = append(routes.byTarget[r.To], r)
		}
		c.routesOf[s.Name] = routes
	}
	return c.routesOf[s.Name]
}

func (c *checkRun) parsedRoutes(s *state.Service) []parsedRoute { return c.routesOfService(s).all }

func (c *checkRun) routesTo(from, to *state.Service) []parsedRoute {
	return c.routesOfService(from).byTarget[to.Name]
}

// leavingRoutes are the routes by which a service sends its clients on, or rewrites their paths.
type leavingRoutes struct {
	all      []parsedRoute
	uncommon []parsedRoute // those that some listener with routes lacks
}

// leavingRoutesOf returns the leaving routes of a service, which it selects only once.
func (c *checkRun) leavingRoutesOf(to *state.Service) leavingRoutes {
	if c.leaving == nil {
		c.leaving = findLeavingRoutes(c.View, c.parsedRoutes)
	}
	return c.leaving[to.Name]
}

func findLeavingRoutes(v *state.View, routesOf func(*state.Service) []parsedRoute) map[string]leavingRoutes {
	routers := slices.DeleteFunc(slices.Clone(v.Services), func(s *state.Service) bool {
		return s.Listen.Text == "" || len(s.Routes) == 0
	})
	common := maps.Clone(routers[0].Routes)
	for _, s := range routers {
		maps.DeleteFunc(common, func(pattern string, r state.Route) bool { return s.Routes[pattern] != r })
	}
	byService := map[string]leavingRoutes{}
	for _, s := range routers {
		var leaving leavingRoutes
		for _, r := range routesOf(s) {
			if r.Answer == "" && r.To == s.Name && !r.Strip {
				continue
			}
			leaving.all = append(leaving.all, r)
			if _, isCommon := common[r.pattern]; !isCommon {
				leaving.uncommon = append(leaving.uncommon, r)
			}
		}
		byService[s.Name] = leaving
	}
	return byService
}

// worstSkip returns a route of `to` that one of ours, the routes from s to it, skips; nil if there is none.
// Two routes that both services have, as from `defaults`, are not compared: both choose between them alike.
func (c *checkRun) worstSkip(s *state.Service, ours []parsedRoute, to *state.Service) (worst *skippedRoute) {
	leaving := c.leavingRoutesOf(to)
	unshared := slices.DeleteFunc(slices.Clone(leaving.uncommon), func(r parsedRoute) bool { return s.Routes[r.pattern] == r.Route })
	for _, by := range ours {
		theirs := leaving.all
		if !by.Strip && to.Routes[by.pattern] == by.Route {
			theirs = unshared
		}
		for i := range theirs {
			skipped := &theirs[i]
			lacking, skips := by.skips(skipped, s, to)
			if !skips {
				continue
			}
			if c.routeRestrictsMore(skipped.Route, to) {
				return &skippedRoute{by, *skipped, lacking, true}
			}
			if worst == nil {
				worst = &skippedRoute{by, *skipped, lacking, false}
			}
		}
	}
	return worst
}

// skips reports whether r, a route of the service `from`, takes requests that its target would send on
// by the route `other`, and returns the pattern of those requests. Requests for which `from` has an
// explicit route do not count.
func (r *parsedRoute) skips(other *parsedRoute, from, to *state.Service) (pattern string, _ bool) {
	name := other.name
	theirs, reaches := r.asSent(other.path)
	switch {
	case !reaches:
		return "", false
	case state.NameMatches(other.name, r.name):
		name = r.name
	case !state.NameMatches(r.name, other.name) &&
		(!strings.Contains(r.name, "*") || !takesHostsFrom(other.name, r.name)):
		return "", false
	}
	path := theirs
	switch {
	case encloses(theirs, r.path):
		path = r.path
	case !encloses(r.path, theirs) && theirs.Suffix == "":
		return "", false
	case !strings.HasPrefix(theirs.Prefix, r.path.Prefix): // such as /*.env below /app
		if r.path.Kind != state.PathSegments || !strings.HasPrefix(r.path.Prefix, theirs.Prefix) {
			return "", false
		}
		path.Prefix = r.path.Prefix + "/"
	}
	pattern = name + path.String()
	if r.Strip {
		path.Prefix = r.Prefix + strings.TrimPrefix(path.Prefix, r.path.Stripped())
	}
	inTarget := name + path.String()
	own := from.Routes[pattern]
	decided := (own.Exists() && pattern != "*" && (own.NoCase || !other.NoCase || pattern == r.pattern)) ||
		(name != r.name && from.Routes[name].Exists()) ||
		(inTarget != other.pattern && to.Routes[inTarget].Exists()) ||
		(name != other.name && to.Routes[name].Exists())
	return pattern, !decided
}
