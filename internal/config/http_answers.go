package config

import (
	"strconv"

	"pen/state"
)

const httpsPort = 443

// answerKeywords configure the HTTP responses that pen sends itself: redirects, the error page and
// ACME challenges.
var answerKeywords = []Keyword{
	{
		Name: "redirect", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "TO", Type: TypeEnum, Among: []string{"https"}}, {Name: "PORT", Type: TypeInt, Min: 1, Max: 65535, Optional: true}},
		Help: "redirect clients without TLS to the same URL with https",
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			port := httpsPort
			switch {
			case s.No:
				port = 0
			case len(s.Args) == 0:
				return nil, nil
			case len(s.Args) > 1:
				port = s.Args[1].Int
			}
			return []state.Op{set(s, state.OptRedirect, state.Int(port))}, nil
		},
		reply: queryReply(func(s *state.Settings) string { return redirectText(s.HTTP.RedirectPort) }),
	},
	publicFileKeyword(state.OptErrorPage, "FILE", "page to send when no server is available", Arg{Name: "STATUS", Type: TypeEnum, Among: []string{"503"}}),
	publicFileKeyword(state.OptACMEDir, "DIR", "serve ACME challenges from DIR/.well-known/acme-challenge on any node"),
}

func redirectText(port int) string {
	switch port {
	case 0:
		return ""
	case httpsPort:
		return "https"
	}
	return "https " + strconv.Itoa(port)
}

// answers reports responses that no client could get.
func (c *checks) answers(s *state.Service) {
	redirect := position{s.Name, "redirect", 0}
	switch {
	case s.Listen.Text == "":
		c.noEffect(s, "listen: the service that listens answers challenges", state.OptACMEDir)
	case !s.HTTP.Heads:
		c.noEffect(s, "http", state.OptErrorPage, state.OptACMEDir, state.OptHTTPReuse, state.OptHTTPLog)
		if s.HTTP.RedirectPort != 0 {
			c.errorf(redirect, "redirect needs http")
		}
	}
}
