package checks

import (
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// A line can act for the clients of its own service and still miss the clients that take a route. Such
// a line does not count as idle, since removing it would change something.

// missedTargets reports balance, health, proxy_out, ssl_servers and sticky in a listening service whose
// only servers are for emergency or abuse. These lines are more likely meant for the targets of its
// routes.
func (c *checkRun) missedTargets(s *state.Service) {
	if s.HasServers() || s.Listen.Text == "" || c.broken {
		return
	}
	for _, word := range []string{"balance", "health", "proxy_out", "ssl_servers", "sticky"} {
		at, own := position{s.Name, word, 0}, setting{s, word, c}
		if !own.isOn() || !c.mentions(at) || c.ineffective[at] {
			continue
		}
		lacking := slices.DeleteFunc(own.targets(), func(to *state.Service) bool {
			return own.isSameIn([]*state.Service{to}) || c.mentions(position{to.Name, word, 0})
		})
		switch what := word + " has no effect on routed clients" + belongsIn(lacking); {
		case len(lacking) == 0:
		case word == "ssl_servers":
			c.refusef(at, "%s, too; write `ssl_servers off` there if plain text is intended", what)
		default:
			c.warnf(at, "%s", what)
		}
	}
}

// unlimitedTargets reports a limit on connections that a target of the service's routes lacks, since a routed
// connection counts only there. Beside the listener's own servers, conn_max is taken to be meant for those.
func (c *checkRun) unlimitedTargets(s *state.Service) {
	if s.Listen.Text == "" || c.broken {
		return
	}
	c.missedLimit(s, "client_conn_max", "no client_conn_max", func(s *state.Service) bool { return s.ClientLimits.ConnMax > 0 })
	if !s.HasServers() {
		c.missedLimit(s, "conn_max", "conn_max auto", c.hasConnMax)
	}
}

// missedLimit is unlimitedTargets for one keyword. The state does not show the line optOut, with which a target
// declines the limit, so this judges only the lines at hand: the limit, or a route to the target.
func (c *checkRun) missedLimit(s *state.Service, word, optOut string, isLimited func(*state.Service) bool) {
	if !isLimited(s) {
		return
	}
	at := position{s.Name, word, 0}
	own := setting{s, word, c}
	lacking := slices.DeleteFunc(own.targets(), func(to *state.Service) bool {
		there := position{to.Name, word, 0}
		declines := c.mentions(there) || c.declined[there] || c.files.Has(to.Name, word)
		return isLimited(to) || declines || (!c.mentions(at) && !c.mentionsWay(s, to))
	})
	if len(lacking) > 0 {
		c.refusef(at, "%s has no effect on routed clients%s, too; write `%s` there in the file if no limit is intended", word, belongsIn(lacking), optOut)
	}
}

// mentionsWay reports whether a statement sets a route or a `divert` from one service to another.
func (c *checkRun) mentionsWay(from, to *state.Service) bool {
	for pattern, r := range from.Routes {
		if r.To == to.Name && c.mentions(position{from.Name, "route " + pattern, 0}) {
			return true
		}
	}
	return slices.ContainsFunc(from.Diverts, func(d state.Divert) bool {
		return d.To == to.Name && c.mentions(position{from.Name, "divert " + d.Key(), 0})
	})
}

// forwardedInTargets reports `http_forwarded remove` in a target whose listener lets those headers pass.
// That value is the default, so only its line shows that somebody relies on it.
func (c *checkRun) forwardedInTargets(statements []config.Statement) {
	passes := func(from *state.Service) bool { return from.HTTP.Heads && !from.HTTP.Forwarded.Replaces() }
	for _, line := range c.linesInForce(statements) {
		s := c.View.Service(line.Service)
		if line.Keyword.Name != "http_forwarded" || line.Inherited || line.Generated || s == nil || s.Listen.Text != "" {
			continue
		}
		if s.HTTP.Forwarded.Replaces() && slices.ContainsFunc(c.entriesOf[s.Name], passes) {
			c.addIdleGuard(line.Pos, config.InService(s.Name, "http_forwarded has no effect without listen"+belongsIn(c.entriesOf[s.Name])))
		}
	}
}

// forgeableIdentities reports a header in which s passes on client certificates or users, if a client can send
// its own to the same servers.
func (c *checkRun) forgeableIdentities(s *state.Service) {
	for _, rule := range s.Headers {
		namesClient := strings.Contains(rule.Value, "$client_cert") || rule.Uses(state.VarUser)
		if rule.Response || !namesClient {
			continue
		}
		for _, to := range c.View.Reachable(s) {
			target := setting{to, "header", c}
			all := target.listeners()
			i := slices.IndexFunc(all, func(from *state.Service) bool { return passesHeader(from, to, rule.Name) })
			if i >= 0 && target.forwards() {
				c.refusef(position{s.Name, "header " + rule.Header(), 0}, "clients of service %s can send their own %s to the servers of service %s: "+
					"write `header request set %[2]s %[4]s` in service %[3]s", all[i].Name, rule.Name, to.Name, rule.Value)
			}
		}
	}
}

// passesHeader reports whether a header that a client sends to the listener from reaches the servers of to.
func passesHeader(from, to *state.Service, name string) bool {
	isRedirected := to.HTTP.RedirectPort != 0 && !from.TLS.Enabled() && from.HTTP.ClientFrom.Header == ""
	isReplaced := func(s *state.Service) bool { return hasRequestRule(s, name, state.HeaderSet, state.HeaderRemove) }
	isTurnedAway := !from.TLS.Enabled() && requiresMore(to, from)
	return !isRedirected && !isTurnedAway && !config.DropsHeader(from, name) && !isReplaced(from) && !isReplaced(to)
}

// largerBodyMax warns of a route's target that raises or removes body_max in vain, because the limit of
// the listening service s still applies.
func (c *checkRun) largerBodyMax(s *state.Service) {
	if s.HTTP.BodyMax == 0 || s.Listen.Text == "" || c.broken {
		return
	}
	for _, to := range (&setting{s, "body_max", c}).targets() {
		const reason = "which also limits the requests that it routes here"
		at := position{to.Name, "body_max", 0}
		_, hasLine := c.positions[at]
		switch {
		case to.HTTP.BodyMax > s.HTTP.BodyMax:
			c.warnf(at, "body_max %v is larger than the %v of service %s, %s", to.HTTP.BodyMax, s.HTTP.BodyMax, s.Name, reason)
		case to.HTTP.BodyMax == 0 && hasLine:
			c.warnf(at, "no body_max does not lift the %v of service %s, %s", s.HTTP.BodyMax, s.Name, reason)
		}
	}
}

// declinedLimits returns the commands `no client_conn_max` and `conn_max auto` in the audit log of v. Such a
// command may change no setting, but decides for a route's target as that line does.
func declinedLimits(v *state.View) map[position]bool {
	declined := map[position]bool{}
	for _, change := range v.Changes() {
		ops := change.Ops()
		if len(ops) != 1 {
			continue
		}
		if set, ok := ops[0].(state.Set); ok && (set.Option == state.OptClientConnMax || set.Option == state.OptConnMax) && set.Value.Int() == 0 {
			declined[position{set.Service, set.Option.String(), 0}] = true
		}
	}
	return declined
}
