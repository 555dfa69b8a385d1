package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"pen/state"
)

// acmeDNSKeywords configure the challenge dns-01.
var acmeDNSKeywords = []Keyword{
	{
		Name: "acme_dns", Kind: KindReplicated, Negatable: true, NotOriginal: true,
		Args:         []Arg{{Name: "exec|rfc2136", Type: TypeEnum, Among: []string{"exec", "rfc2136"}}, {Name: "TARGET", Type: TypeText, public: true}},
		Help:         "answer ACME challenges in DNS, through a program or by updates to a name server",
		NeedsMachine: true,
		check:        checkDNSProvider,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			p, err := s.dnsProvider()
			return []state.Op{set(s, state.OptACMEDNS, state.Text(p.String()))}, err
		},
		set: func(s *Statement, l *Local) {
			if p, _ := s.dnsProvider(); p.Program != "" && s.Context != InControl && !slices.Contains(l.Programs, p.Program) {
				l.Programs = append(slices.Clip(l.Programs), p.Program)
			}
		},
		reply: textReply(state.OptACMEDNS),
	},
	passwordFileKeyword(state.OptACMEDNSKeyFile, "file with the TSIG key that signs the updates of acme_dns rfc2136").
		with(Traits{Awaits: NeedDNSUpdates, NeedsMachine: true}),
	{
		Name: "acme_dns_domains", Kind: KindReplicated, Negatable: true, NotOriginal: true,
		Args:  []Arg{{Name: "DOMAIN ...", Type: TypeWords, public: true}},
		Help:  "use acme_dns only for wildcards and for the names in these domains",
		Needs: []Need{NeedACMEDNS}, Prepares: true,
		check: func(s *Statement) *Error {
			if i := slices.IndexFunc(s.ArgTexts(0), state.IsWildcard); i >= 0 {
				return &Error{Pos: s.ArgPos(i), What: "acme_dns_domains: a domain includes all names below it, so leave out the *"}
			}
			return checkACMENames(s)
		},
		ops:   setACMENames(state.OptACMEDNSDomains),
		reply: textReply(state.OptACMEDNSDomains),
	},
	notOriginal(number(state.OptACMEDNSDelay, Arg{Name: "SECONDS", Type: TypeInt, Max: state.MaxACMEDNSDelay},
		"wait this long for a challenge's DNS record; 0: ask the zone's name servers")).
		with(Traits{Needs: []Need{NeedACMEDNS}, Prepares: true}),
}

func (s *Statement) dnsProvider() (state.DNSProvider, error) {
	return state.ParseDNSProvider(strings.Join(s.ArgTexts(0), " "))
}

// checkDNSProvider validates acme_dns. Access to the control port must not allow running programs.
func checkDNSProvider(s *Statement) *Error {
	switch p, err := s.dnsProvider(); {
	case err != nil:
		return &Error{Pos: s.ArgPos(1), What: "acme_dns: " + err.Error()}
	case p.Program == "":
	case s.Context == InControl:
		return &Error{Pos: s.ArgPos(0), What: "acme_dns exec can only be set in the configuration file: edit it and reload"}
	case !filepath.IsAbs(p.Program):
		return &Error{Pos: s.ArgPos(1), What: fmt.Sprintf("acme_dns exec: %q is not the absolute path of a program", p.Program)}
	}
	return nil
}
