package config

import (
	"strconv"

	"pen/state"
)

// proxyKeywords are about the PROXY protocol: a header before a connection's first
// byte says for whom it comes.
var proxyKeywords = []Keyword{
	{
		Name: "proxy_out", Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true,
		Args:    []Arg{{Name: "VERSION", Type: TypeEnum, Among: proxyHeaders[1:]}},
		Help:    "tell servers each client's address by a PROXY header",
		details: []string{"v2 says of TLS clients also what they asked for and showed"},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if s.No {
				return []state.Op{set(s, state.OptProxyOut, state.Int(int(state.ProxyOff)))}, nil
			}
			return enumOps(s, state.OptProxyOut, proxyHeaders), nil
		},
		reply: queryReply(func(s *state.Settings) string { return proxyHeaders[s.ProxyOut] }),
	},
	withNotes(withNoList(state.OptProxyIn, state.OptProxyInList, notOriginal(listKeyword(state.OptProxyIn, state.OptProxyInList, "access list of those who have to begin with a PROXY header"))), "what it says counts as the client's address", "from others it is data like any other"),
}

var proxyHeaders = []string{"off", "v1", "v2"}

// withNotes adds to what help says of the word alone.
func withNotes(k Keyword, more ...string) Keyword { k.details = more; return k }

// withNone gives a word of a number a `no`, which is the number none, and has it
// answer questions alone.
func withNone(none int, k Keyword) Keyword {
	o := optionNamed(k.Name)
	k = withNo(k, o, none)
	k.reply = queryReply(func(s *state.Settings) string {
		if n := s.Get(o).Int(); n != none {
			return strconv.Itoa(n)
		}
		return "off"
	})
	return k
}

// withNoList does that to a word of an access list, which has a number or a name.
func withNoList(number, name state.Option, k Keyword) Keyword {
	k = withNo(k, number, state.NoList)
	k.reply = queryReply(func(s *state.Settings) string {
		if list := s.Get(name).String(); list != "" {
			return list
		}
		if n := s.Get(number).Int(); n != state.NoList {
			return strconv.Itoa(n)
		}
		return "off"
	})
	return k
}

// withNo gives a word a `no` that sets the option to none.
func withNo(k Keyword, o state.Option, none int) Keyword {
	ops := k.ops
	k.Negatable = true
	k.ops = func(s *Statement, e *environment) ([]state.Op, error) {
		if s.No {
			return []state.Op{set(s, o, state.Int(none))}, nil
		}
		return ops(s, e)
	}
	return k
}

func optionNamed(name string) state.Option {
	for _, o := range state.Options() {
		if o.String() == name {
			return o
		}
	}
	panic("config: no option " + name)
}

// queryReply answers a statement without arguments.
func queryReply(value func(*state.Settings) string) func(*Statement, *state.View, *Local) string {
	return func(s *Statement, v *state.View, _ *Local) string {
		if s.No || len(s.Args) > 0 {
			return ""
		}
		return line(value(settings(s, v)))
	}
}

// proxyHeader looks at the PROXY protocol: at what it can not be, and at lists that
// let every client say who it is.
func (c *checks) proxyHeader(s *state.Service) {
	if s.Protocol == state.UDP && s.ProxyOut == state.ProxyV1 {
		c.errorf(position{s.Name, "proxy_out", 0}, "proxy_out v1 is for protocol tcp: with datagrams each one begins with a header of version 2, use proxy_out v2")
	}
	if s.ProxyIn.None() {
		return
	}
	at := position{s.Name, "proxy_in", 0}
	c.listExists(at, "proxy_in", s.ProxyIn, "be believed")
	if list := c.View.List(s.ProxyIn); list != nil && len(list.Entries) == 0 && s.Listen.Path() == "" {
		c.warnf(at, "access list %v is empty, so everybody has to say for whom he comes, and is believed", s.ProxyIn)
	}
}

// proxyHeader writes the settings of the PROXY protocol.
func (w writer) proxyHeader(s *state.Settings) {
	w.textOr("proxy_out", s.ProxyOut != state.ProxyOff, proxyHeaders[s.ProxyOut])
	w.textOr("proxy_in", !s.ProxyIn.None(), s.ProxyIn.String())
}

// textOr writes "word text", or "no word" if it is off.
func (w writer) textOr(word string, on bool, text string) {
	if !on {
		text = ""
	}
	w.text(word, text)
}
