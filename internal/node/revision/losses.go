package revision

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pen/internal/base/textfmt"
	"pen/internal/health"
	"pen/proxy"
	"pen/state"
)

// Losses returns a warning for each service that a change removes or renames, or that it leaves
// without the certificate or the chain for a name, without a revocation list, or without one of its path
// and auth lines. The views must have their files. Certificates that are not stored are read from this
// machine. With isReviewed, a name without a certificate gets no warning: package outage has judged that by
// the requests that are served.
func Losses(before, after *state.View, isReviewed bool) (warnings []string) {
	wasRelayed, isRelayed := reachedWithoutHTTP(before), reachedWithoutHTTP(after)
	for _, old := range before.Services {
		now := after.Service(old.Name)
		if now == nil || (after.IsUnusedDefault(now) && (old.Listen.Text != "" || old.HasServers())) {
			i := slices.IndexFunc(after.Services, func(s *state.Service) bool {
				was := before.Service(s.Name)
				return (was == nil || before.IsUnusedDefault(was)) && s.Listen == old.Listen && (s.Listen.Text != "" || shareAServer(s, old))
			})
			if i < 0 {
				warnings = append(warnings, "the change removes service "+old.Name)
				continue
			}
			now = after.Services[i]
			warnings = append(warnings, fmt.Sprintf("service %s replaces service %s, and starts afresh: what commands have set ends, such as state maint, "+
				"remembered clients are forgotten, and sticky cookies become invalid", now.Name, old.Name))
			if slices.ContainsFunc(old.Servers, func(v state.Server) bool { return health.IsSecondPrimary(v.Down.Reason) }) {
				warnings = append(warnings, fmt.Sprintf("service %s gives clients to the second primary that %s kept out: stop that server first", now.Name, old.Name))
			}
		}
		if old.TLS != now.TLS || old.Files != now.Files {
			heir := tlsHeir(old, now, after)
			warnings = slices.Concat(warnings, lostCertificates(old, heir, after, isReviewed), lostRevocations(old, heir))
		}
		if wasRelayed[old.Name] && !isRelayed[now.Name] && old.HasServers() && len(now.Restrictions) > 0 {
			warnings = append(warnings, fmt.Sprintf("path and auth do not reach the connections that service %s has from before http: "+
				"penctl service %[1]s connections lists them, and can close them", now.Name))
		}
		warnings = append(warnings, lostRestrictions(old, now)...)
	}
	return warnings
}

// tlsHeir returns the service that ends TLS for the clients of old after a change. That is now, its successor,
// unless now has become the target of a route, and another service has taken over its listener.
func tlsHeir(old, now *state.Service, after *state.View) *state.Service {
	if old.Listen.Text == "" || now.Listen.Text != "" {
		return now
	}
	for _, s := range after.Services {
		if s.Listen.Text != "" && s.Listen.Addr.Port() == old.Listen.Addr.Port() && s.LeadsTo(now.Name) {
			return s
		}
	}
	return now
}

// reachedWithoutHTTP returns the services that get clients from a listener without `http`, be it their
// own or one that routes to them.
func reachedWithoutHTTP(v *state.View) map[string]bool {
	reached := map[string]bool{}
	for _, s := range v.Services {
		if s.Listen.Text != "" && !s.HTTP.Heads {
			reached[s.Name] = true
			for to := range s.RouteTargets() {
				reached[to] = true
			}
		}
	}
	return reached
}

func shareAServer(a, b *state.Service) bool {
	return slices.ContainsFunc(a.Servers, func(x state.Server) bool {
		return x.Host != "" &&
			slices.ContainsFunc(b.Servers, func(y state.Server) bool { return x.Host == y.Host && x.Port == y.Port })
	})
}

func lostRestrictions(old, now *state.Service) (warnings []string) {
	var lost []string
	for _, r := range old.Restrictions {
		i, stays := now.Restrictions.Find(r.Subject())
		if !stays {
			lost = append(lost, r.Subject())
		} else if next := now.Restrictions[i]; next.HasCredentials() && state.IsStored(r.Value) && !state.IsStored(next.Value) {
			warnings = append(warnings, fmt.Sprintf("service %s now reads its users from %s on each node, where penctl replace does not reach them; "+
				"the revision's file was %s", now.Name, next.Value, r.Value))
		}
	}
	if len(lost) > 0 {
		warnings = append(warnings, fmt.Sprintf("the change removes %s from service %s", textfmt.And(lost), now.Name))
	}
	return warnings
}

func lostCertificates(old, now *state.Service, v *state.View, isReviewed bool) (warnings []string) {
	had, has := coverageOf(old, v), coverageOf(now, v)
	var names, chains, awaited []string
	for _, name := range slices.Sorted(maps.Keys(had)) {
		c := has[name]
		if c <= ordered {
			c = max(c, has[wildcardOf(name)])
		}
		switch {
		case c == uncovered:
			names = append(names, name)
		case c == ordered && had[name] != ordered && !isIssued(v, name):
			awaited = append(awaited, name)
		case c == leafOnly && had[name] == withChain:
			chains = append(chains, name)
		}
	}
	if len(awaited) > 0 {
		warnings = append(warnings, fmt.Sprintf("the certificate for %s has yet to be issued, and a node that restarts until then has none: "+
			"keep the old file in service %s until penctl certificates shows the new one", textfmt.And(awaited), now.Name))
	}
	if len(names) > 0 && !isReviewed {
		warnings = append(warnings, fmt.Sprintf("the change leaves service %s without a certificate for %s", now.Name, textfmt.And(names)))
	}
	if len(chains) > 0 {
		warnings = append(warnings, fmt.Sprintf("the new certificate for %s lacks the chain that the old one had, so clients may refuse it: "+
			"use the file with the intermediate certificates, such as fullchain.pem", textfmt.And(chains)))
	}
	return warnings
}

// A coverage is the kind of certificate that a name has, the worst first.
type coverage int

const (
	uncovered coverage = iota
	ordered
	leafOnly
	withChain
)

// coverageOf returns, for each host name of s, the coverage of its worst certificate, since some
// clients get that certificate.
func coverageOf(s *state.Service, v *state.View) map[string]coverage {
	all := map[string]coverage{}
	for _, file := range proxy.AllCertificateFiles(s) {
		leaf, err := proxy.ReadLeaf(s.Files, file)
		if err != nil {
			continue // the checks of the change report it
		}
		c := leafOnly
		if proxy.HasChain(s.Files, file) {
			c = withChain
		}
		for _, name := range proxy.HostNames(leaf) {
			if all[name] != leafOnly {
				all[name] = c
			}
		}
	}
	for name := range strings.FieldsSeq(s.TLS.ACME) {
		all[name] = max(all[name], ordered)
		if isIssued(v, name) {
			all[name] = withChain
		}
	}
	return all
}

func isIssued(v *state.View, name string) bool {
	return v.Certificate(name).Expires > state.At(time.Now())
}
