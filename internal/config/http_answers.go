package config

import (
	"fmt"
	"strconv"
	"strings"

	"pen/state"
)

const httpsPort = 443

// answerKeywords configure the HTTP responses that pen sends itself: redirects, error pages and
// ACME challenges.
var answerKeywords = []Keyword{
	{
		Name: "redirect", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "https [PORT]|to URL [STATUS]", Type: TypeWords}},
		Help: "redirect clients without TLS to the same URL with https, or all clients to another URL",
		Side: AtClients, Requires: NeedRequestsToRedirect,
		public: publicURLs,
		check:  func(s *Statement) *Error { _, err := s.redirect(); return err },
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			ops, _ := s.redirect() // it was checked
			return ops, nil
		},
		reply: queryReply(func(s *state.Settings) string { return redirectText(&s.HTTP) }),
	},
	maintenanceKeyword,
	errorPageKeyword(),
	publicFileKeyword(state.OptACMEDir, "DIR", "serve ACME challenges from DIR/.well-known/acme-challenge on any node").
		with(Traits{Side: AtListener, Needs: []Need{NeedOwnHTTP}}),
}

// redirect returns the operations of a `redirect` statement.
func (s *Statement) redirect() ([]state.Op, *Error) {
	words, port := s.ArgTexts(0), httpsPort
	switch {
	case s.No:
		port = 0
	case len(words) == 0:
		return nil, nil
	case words[0] == "to":
		to, err := state.ParseRedirect(strings.Join(words, " "))
		if err != nil {
			return nil, &Error{Pos: s.ArgPos(1), What: "redirect: " + err.Error()}
		}
		return []state.Op{set(s, state.OptRedirectTo, state.Text(to.String()))}, nil
	case words[0] != "https":
		return nil, &Error{
			Pos:  s.ArgPos(0),
			What: fmt.Sprintf("%q for redirect", words[0]),
			Want: "https, or to URL",
			Hint: nearest(words[0], []string{"https"}),
		}
	case len(words) > 2:
		return nil, &Error{Pos: s.ArgPos(2), What: fmt.Sprintf("unexpected argument %q for redirect", words[2]), Want: "the end of the line"}
	case len(words) == 2:
		if port, _ = strictInt(words[1]); port < 1 || port > 65535 || !isNumber(words[1]) {
			return nil, &Error{Pos: s.ArgPos(1), What: fmt.Sprintf("%q for redirect", words[1]), Want: "a number from 1 to 65535"}
		}
	}
	return []state.Op{set(s, state.OptRedirect, state.Int(port))}, nil
}

func redirectText(h *state.HTTP) string {
	switch h.RedirectPort {
	case 0:
		return h.RedirectTo.String()
	case httpsPort:
		return "https"
	}
	return "https " + strconv.Itoa(h.RedirectPort)
}
