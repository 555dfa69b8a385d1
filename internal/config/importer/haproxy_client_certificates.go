package importer

import (
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// A crt-list asks for client certificates by name, and pen by the target of the name's route. The two
// agree if only the names with the same options lead to those targets.

// verifiedName is a name for which a crt-list asks for client certificates.
type verifiedName struct {
	at   config.Pos
	name string
	verification
}

// verification is what a name's clients have to show, as the values of pen's lines.
type verification struct{ mode, caFile, crlFile string }

var verifyModes = map[string]string{"required": "require", "optional": "request"}

const unverifiedNames = "its options for client certificates are left out: route these names to services of their own, " +
	"with `ssl_client_certificate` and `ssl_ca_file`"

// verifiedNames reads what follows the certificate in a line of a crt-list. It returns nil unless that is
// `verify` with a CA, for names without a wildcard.
func (h *haproxy) verifiedNames(bind *statement, text string) (all []verifiedName) {
	options, filters, closed := strings.Cut(strings.TrimPrefix(text, "["), "]")
	if !closed || strings.ContainsAny(filters, "*!") {
		return nil
	}
	var v verification
	for pair := range slices.Chunk(strings.Fields(options), 2) {
		switch value := pair[len(pair)-1]; pair[0] {
		case "verify":
			v.mode = verifyModes[value]
		case "ca-file":
			v.caFile = h.file("ca-base", value)
		case "crl-file":
			v.crlFile = h.file("ca-base", value)
		case "alpn":
			h.notes.add(missing, bind.at, "crt-list", "all names of a port have one `ssl_alpn`")
		default:
			return nil
		}
	}
	if v.mode == "" || v.caFile == "" {
		return nil
	}
	for name := range strings.FieldsSeq(strings.ToLower(filters)) {
		all = append(all, verifiedName{bind.at, name, v})
	}
	return all
}

// verifyByName gives the targets of verified names their lines, or reports that it cannot.
func (h *haproxy) verifyByName(to *setup) {
	for _, s := range to.services {
		for _, n := range s.verified {
			targets := s.targetsOf(n.name)
			isShared := func(target *service) bool { return !to.onlyVerifiedReach(target, n.verification) }
			if len(targets) == 0 || s.hasKeyword("ssl_client_certificate") || slices.ContainsFunc(targets, isShared) {
				h.notes.add(blocking, n.at, "crt-list", unverifiedNames)
				continue
			}
			for _, target := range targets {
				h.verifyIn(target, n)
			}
		}
	}
}

func (h *haproxy) verifyIn(s *service, n verifiedName) {
	if s.hasKeyword("ssl_client_certificate") {
		return
	}
	s.say(n.at, "ssl_client_certificate", n.mode)
	s.say(n.at, "ssl_ca_file", n.caFile)
	if n.crlFile != "" {
		s.say(n.at, "ssl_crl_file", n.crlFile)
		h.notes.add(blocking, n.at, "crl-file", "`ssl_crl_file` also admits the clients of a CA whose list is missing or outdated")
	}
}

// targetsOf returns the services that get the requests for a name, or nil unless the name has a route for
// all its paths.
func (s *service) targetsOf(name string) (all []*service) {
	if !slices.ContainsFunc(s.routes, func(r route) bool { return r.pattern == name && !r.passthrough }) {
		return nil
	}
	for _, r := range s.routes {
		if r.name() == name {
			all = append(all, r.to)
		}
	}
	return all
}

// onlyVerifiedReach reports whether all routes to target are for names that have that verification, and no
// other.
func (s *setup) onlyVerifiedReach(target *service, v verification) bool {
	for _, from := range s.services {
		for _, r := range from.routes {
			if r.to == target && !from.verifiesOnlyBy(r.name(), v) {
				return false
			}
		}
	}
	return true
}

func (s *service) verifiesOnlyBy(name string, v verification) bool {
	found := false
	for _, n := range s.verified {
		if n.name == name && n.verification != v {
			return false
		}
		found = found || n.name == name
	}
	return found
}

// name returns the name in the route's pattern.
func (r route) name() string {
	name, _ := state.SplitPattern(r.pattern)
	return name
}

func verifySame(a, b []verifiedName) bool {
	return slices.EqualFunc(a, b, func(x, y verifiedName) bool { return x.name == y.name && x.verification == y.verification })
}
