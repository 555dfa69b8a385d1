package config

// unsupportedKeywords are parts of the original that this version does not have. Their
// "off" form is accepted, so that a file that the original wrote loads; turning
// one on is an error. After them come words that never had or no longer have an
// effect.
var unsupportedKeywords = []Keyword{
	unsupported("peek", true, "inspection of the first data is not supported"),

	{
		Name: "ssl_client_renegotiation_interval", Kind: KindIgnored, Args: []Arg{{Name: "SECONDS", Type: TypeInt, Min: minInt, Max: maxInt}},
		Help:     "clients can never renegotiate; accepted without effect",
		noEffect: func(*Statement) string { return "clients cannot renegotiate at all" },
	},
	ignored("epoll", "pen chooses how it waits for events"),
	ignored("kqueue", "as epoll"),
	ignored("poll", "as epoll"),
	ignored("select", "as epoll"),
	unknownToControl(negatable(ignored("block", "sockets do not block"))),
	unknownToControl(negatable(ignored("delayed_forward", "there is no delay"))),
}

// text returns an argument that is a name or an address.
func text(name string) Arg { return Arg{Name: name, Type: TypeText, public: true} }

// unsupported is a word of the original that can only be turned off.
func unsupported(name string, no bool, reason string, args ...Arg) Keyword {
	return Keyword{
		Name: name, Kind: KindUnavailable, Negatable: no, BareAllowed: len(args) == 0, Args: args,
		Help: reason, reason: reason,
		check: func(s *Statement) *Error {
			if s.No {
				return nil
			}
			return &Error{Pos: s.Pos, What: s.Keyword.Name + ": " + reason}
		},
		reject: func(s *Statement) *Reply {
			if s.No {
				return nil
			}
			r := errorReply("%s: %s", s.Keyword.Name, reason)
			r.missing = true
			return r
		},
	}
}

func ignored(name, help string) Keyword {
	return Keyword{Name: name, Kind: KindIgnored, BareAllowed: true, Help: help + "; accepted without effect"}
}

func negatable(k Keyword) Keyword { k.Negatable = true; return k }

// unknownToControl makes lenient parsing treat k as an unknown command, except in its `no` form. The
// original does so, although its manual lists the keyword.
func unknownToControl(k Keyword) Keyword {
	k.reject = func(s *Statement) *Reply {
		if s.No {
			return nil
		}
		return unknown(s.Keyword.Name)
	}
	return k
}
