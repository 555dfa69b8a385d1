package outage

import (
	"fmt"
	"slices"

	"pen/proxy"
	"pen/state"
)

// A risk is a request that is served now if its servers work, and that a change loses or gives other
// servers.
type risk struct {
	old   string   // the service whose servers get the request now; empty: pen answers it
	heirs []string // the services after the change, one of which must work; none: the request is lost
	loss  loss
}

// A loss is a sentence about a lost request. The losses of a service with the same predicate are reported
// together.
type loss struct{ service, subject, predicate string }

func (r risk) oldServices() []string {
	if r.old == "" {
		return nil
	}
	return []string{r.old}
}

func (r risk) hasWorkingHeir(results map[string]Result) bool {
	return slices.ContainsFunc(r.heirs, func(heir string) bool { return results[heir].passed() })
}

// A comparison collects the risks of a change.
type comparison struct {
	before, after *site
	risks         []risk
	compared      map[[2]*state.Service]bool // the old and new services whose servers have been compared
}

// compare returns the risks of a change.
func compare(change Change) []risk {
	c := &comparison{
		before:   newSite(change.Before, change),
		after:    newSite(change.After, change),
		compared: map[[2]*state.Service]bool{},
	}
	c.after.isAfter = true
	for _, entry := range change.Before.Services {
		if entry.Listen.Text != "" {
			c.compareListener(entry)
		}
	}
	return c.risks
}

// compareListener adds the risks for the clients of a service that listens before the change.
func (c *comparison) compareListener(entry *state.Service) {
	successors, closed := c.after.successorsOf(entry)
	for _, old := range c.before.servedAt(entry) {
		if closed != "" {
			c.lose(old, loss{entry.Name, closed, "would close"})
		}
		for _, next := range successors {
			c.compareVisits(old, c.after.visit(next, old.sample))
		}
	}
}

// compareVisits adds the risks for a request that is served in old, and fares like next after the change.
func (c *comparison) compareVisits(old, next visit) {
	at := placeOf(next.entry)
	lose := func(subject, predicate string) { c.lose(old, loss{next.entry.Name, subject, predicate}) }
	if c.lacksCertificate(old, next) {
		lose(old.host(), "would have no certificate at "+at)
	}
	switch {
	case next.Fate == proxy.SampleNeedsTLS:
		lose(at, "would need TLS, which its clients do not use")
	case next.Fate == proxy.SampleLacksTLS, relaysTLSToPlainServer(old, next):
		lose(at, "would no longer speak TLS")
	case next.Fate == proxy.SampleForwarded:
		c.compareServers(old, next.Service)
		c.compareGateways(old, next)
	case next.Fate != proxy.SampleUnmatched && next.Fate != proxy.SampleRefused:
	case c.passToNewRoutes(old, next.entry):
	case next.Fate == proxy.SampleUnmatched:
		lose(old.String(), "would match nothing at "+at)
	default:
		lose(old.String(), fmt.Sprintf("would get status %d from service %s", next.Status, next.Service.Name))
	}
}

func (c *comparison) lose(old visit, l loss) {
	c.risks = append(c.risks, risk{old: old.servers(), loss: l})
}

// lacksCertificate reports whether a client that can verify the name it asks for, or has needed no
// certificate because it came without TLS, would be shown no valid one.
func (c *comparison) lacksCertificate(old, next visit) bool {
	isSatisfied := (old.EndsTLS && c.before.certifies(old.entry, old.Name)) ||
		(!old.usesTLS && !old.hasWildName())
	return isSatisfied && next.EndsTLS && !c.after.certifies(next.entry, old.Name)
}

// relaysTLSToPlainServer reports whether a listener has lost its certificates, so that the handshakes of its
// clients would go to a server that is spoken to without TLS now.
func relaysTLSToPlainServer(old, next visit) bool {
	return old.EndsTLS &&
		old.Fate == proxy.SampleForwarded &&
		old.Service.ServerTLS.Mode == state.ServerTLSOff &&
		next.Fate == proxy.SampleForwarded &&
		next.usesTLS &&
		!next.entry.TLS.Enabled() &&
		shareAServer(old.Service, next.Service)
}

// compareServers adds a risk unless next keeps the servers that the request of old has.
func (c *comparison) compareServers(old visit, next *state.Service) {
	pair := [2]*state.Service{nil, next}
	if old.Fate == proxy.SampleForwarded {
		pair[0] = old.Service
	}
	if c.compared[pair] {
		return
	}
	c.compared[pair] = true
	if pair[0] == nil || !keepsServers(old.Service, next, c.before.now) {
		c.risks = append(c.risks, risk{old: old.servers(), heirs: []string{next.Name}})
	}
}

// compareGateways compares the services that `auth forward` asks about a request before and after the
// change, for each line that stays.
func (c *comparison) compareGateways(old, next visit) {
	asked := c.after.gatewaysOf(next)
	for line, was := range c.before.gatewaysOf(old) {
		if now := asked[line]; now != nil {
			c.compareServers(visit{Outcome: proxy.Outcome{Fate: proxy.SampleForwarded, Service: was}}, now)
		}
	}
}

// passToNewRoutes handles a request that has needed no route so far, and whose name pen therefore does not
// know. If the listener next gains routes, they are taken to name its clients, and one of their targets must
// work. It reports whether that is so.
func (c *comparison) passToNewRoutes(old visit, next *state.Service) bool {
	if old.Routed || !old.hasWildName() {
		return false
	}
	var heirs []*state.Service
	hasNewRoute := false
	for _, v := range c.after.servedAt(next) {
		_, isOld := old.entry.Routes[v.pattern]
		if v.pattern == "" || isOld {
			continue
		}
		hasNewRoute = true
		if v.Fate == proxy.SampleForwarded && !slices.Contains(heirs, v.Service) {
			heirs = append(heirs, v.Service)
		}
	}
	r := risk{old: old.servers()}
	for _, heir := range heirs {
		if r.old != "" && keepsServers(old.Service, heir, c.before.now) {
			return true
		}
		r.heirs = append(r.heirs, heir.Name)
	}
	if len(heirs) > 0 {
		c.risks = append(c.risks, r)
	}
	return hasNewRoute
}
