package config

import (
	"fmt"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"pen/state"
)

// acmeKeywords configure the certificates that pen orders and renews itself.
var acmeKeywords = []Keyword{
	{
		Name: "acme", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "NAME ...", Type: TypeWords, list: true, public: true}},
		Help: "use TLS to clients, and order and renew certificates for these names",
		Side: AtListener, Guards: true, NeedsMachine: true, WayToHaveBoth: "write all names in one line",
		check: checkACMENames,
		ops:   setACMENames(state.OptACME),
		reply: queryReply(func(s *state.Settings) string { return s.TLS.ACME }),
	},
	acmeSetting(state.OptACMEAccount, "EMAIL", "your contact address for the ACME CA; setting it accepts the CA's terms of service",
		"a mail address, such as admin@example.com", func(text string) bool {
			a, err := mail.ParseAddress(text)
			return err == nil && a.Address == text
		}),
	withPublicURL(acmeSetting(state.OptACMEServer, "URL", "directory URL of the ACME CA",
		"a URL that begins with https://, without a password", func(text string) bool {
			u, err := url.Parse(text)
			return err == nil && u.Scheme == "https" && u.Hostname() != "" && u.User == nil
		})),
	fileKeyword(state.OptACMECAFile, "FILE", "CA certificates for verifying acme_server").
		with(Traits{NeedsMachine: true}),
	passwordFileKeyword(state.OptACMEEABFile, "file with the key ID and HMAC key for external account binding at the ACME CA").
		with(Traits{NeedsMachine: true}),
}

var certificatesKeyword = Keyword{
	Name: "certificates", Kind: KindRead, Contexts: InControl, NotOriginal: true,
	Args: []Arg{
		{Name: "renew", Type: TypeEnum, Among: []string{"renew"}, Optional: true},
		{Name: "NAME", Type: TypeText, Optional: true},
	},
	Help: "list the certificates and their state; renew: order an ACME certificate now",
}

func checkACMENames(s *Statement) *Error {
	for i, a := range s.Args {
		if _, err := state.ParseACMEName(a.Text); err != nil {
			return &Error{Pos: s.ArgPos(i), What: fmt.Sprintf("%s %q: %v", s.Keyword.Name, a.Text, err)}
		}
	}
	return nil
}

// setACMENames returns the ops of a keyword that sets o to a list of names.
func setACMENames(o state.Option) func(*Statement, *environment) ([]state.Op, error) {
	return func(s *Statement, _ *environment) ([]state.Op, error) {
		if !s.No && len(s.Args) == 0 {
			return nil, nil
		}
		var names []string
		for _, text := range s.ArgTexts(0) {
			if name, _ := state.ParseACMEName(text); !slices.Contains(names, name) { // it was checked
				names = append(names, name)
			}
		}
		return []state.Op{set(s, o, state.Text(strings.Join(names, " ")))}, nil
	}
}

// acmeSetting builds a keyword for a global text.
func acmeSetting(o state.Option, arg, help, want string, valid func(string) bool) Keyword {
	k := textKeyword(o, Arg{Name: arg, Type: TypeText}, help)
	k.PerService, k.reply = false, textReply(o)
	k.check = func(s *Statement) *Error {
		if len(s.Args) == 0 || valid(s.Args[0].Text) {
			return nil
		}
		return &Error{Pos: s.ArgPos(0), What: fmt.Sprintf("%q for %v", s.Args[0].Text, o), Want: want}
	}
	return k
}

// acmeLines returns the global settings of ACME as Write saves them.
func acmeLines(v *state.View) (all []settingLine) {
	for _, o := range []state.Option{
		state.OptACMEAccount, state.OptACMEServer, state.OptACMECAFile, state.OptACMEEABFile,
		state.OptACMEDNS, state.OptACMEDNSKeyFile, state.OptACMEDNSDomains,
	} {
		text := "no " + o.String()
		if value := v.Global.Get(o).Text(); value != "" {
			text = o.String() + " " + value
		}
		all = append(all, settingLine{text, o.String()})
	}
	return append(all, settingLine{fmt.Sprint("acme_dns_delay ", v.Global.ACME.DNSDelay), "acme_dns_delay"})
}
