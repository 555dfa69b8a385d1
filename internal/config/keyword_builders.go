package config

import (
	"strconv"
	"strings"

	"pen/state"
)

func seconds(low int) Arg { return Arg{Name: "SECONDS", Type: TypeInt, Min: low, Max: maxInt} }

// inSeconds reports whether the argument is a time in seconds.
func (a Arg) inSeconds() bool { return a.Name == "SECONDS" }

func count(low, high int) Arg { return Arg{Name: "N", Type: TypeInt, Min: low, Max: high} }

// onOff builds a boolean keyword: WORD turns the setting on, `no WORD` off.
func onOff(o state.Option, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: !o.Global(), Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			return []state.Op{set(s, o, state.Bool(!s.No))}, nil
		},
	}
}

// number builds a keyword that takes one number. Its reply is the current value.
func number(o state.Option, arg Arg, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: !o.Global(), Args: []Arg{arg}, Help: help,
		ops: setNumber(o),
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if n := valueOf(s, v, o); !arg.Auto || n != 0 {
				return lineInt(n)
			}
			return line(auto)
		},
	}
}

// setNumber returns the ops function of a keyword that sets o to its argument. Without an argument, the
// statement is a query and has no operations.
func setNumber(o state.Option) func(*Statement, *environment) ([]state.Op, error) {
	return func(s *Statement, _ *environment) ([]state.Op, error) {
		if len(s.Args) == 0 {
			return nil, nil
		}
		return []state.Op{set(s, o, state.Int(s.Args[0].Int))}, nil
	}
}

// withMaximum makes the control port reject a number above the maximum; the original tried it and
// exited.
func withMaximum(k Keyword) Keyword {
	high := k.Args[0].Max
	k.reject = func(s *Statement) *Reply {
		if len(s.Args) == 0 || s.Args[0].Int <= high {
			return nil
		}
		return errorReply("%s: %d is more than %d", s.Keyword.Name, s.Args[0].Int, high)
	}
	return k
}

// onlyGrows makes a keyword ignore a number below the current value, as the original does. At start and
// in a saved file, any number is accepted. While clients_max has its default, it may be lowered to the
// original's default, because old scripts expect to raise it from there.
func onlyGrows(o state.Option, k Keyword) Keyword {
	ops := k.ops
	k.ops = func(s *Statement, e *environment) ([]state.Op, error) {
		least := 1
		switch {
		case e.setting == nil, s.Generated:
		case o == state.OptClientsMax && e.setting(s.Service, o) == state.NewServiceClients:
			least = state.Defaults().ClientsMax
		default:
			least = e.setting(s.Service, o) + 1
		}
		if len(s.Args) > 0 && s.Args[0].Int < least && !s.isAuto() {
			return nil, nil
		}
		return ops(s, e)
	}
	return k
}

// withoutReply makes the keyword silent when it sets a value, as in the original. Without a value
// it still prints the present one.
func withoutReply(k Keyword) Keyword {
	value := k.reply
	k.reply = func(s *Statement, v *state.View, l *Local) string {
		if len(s.Args) > 0 {
			return ""
		}
		return value(s, v, l)
	}
	return k
}

// withPublicURL declares that anybody may see the keyword's URL, without its login and query.
func withPublicURL(k Keyword) Keyword {
	k.public = publicURLs
	return k
}

// notOriginal marks a word that the original does not have.
func notOriginal(k Keyword) Keyword { k.NotOriginal = true; return k }

func set(s *Statement, o state.Option, v state.Value) state.Op {
	if o.Global() {
		return state.Set{Option: o, Value: v}
	}
	return state.Set{Service: s.Service, Option: o, Value: v}
}

// inOriginal marks a word that the original has.
func inOriginal(k Keyword) Keyword { k.NotOriginal = false; return k }

// fileKeyword builds a keyword that takes the path of a file or directory; `no WORD` clears it.
func fileKeyword(o state.Option, arg, help string) Keyword {
	k := Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, PerService: !o.Global(), NotOriginal: true,
		Args: []Arg{{Name: arg, Type: TypePath}}, Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			name := ""
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			if !s.No {
				name = s.file()
			}
			return []state.Op{set(s, o, state.Text(name))}, nil
		},
		reply: textReply(o),
	}
	return k
}

// textReply returns the reply of a keyword that answers only a query, with the text of o.
func textReply(o state.Option) func(*Statement, *state.View, *Local) string {
	return func(s *Statement, v *state.View, _ *Local) string {
		if s.No || len(s.Args) > 0 {
			return ""
		}
		return line(textOf(s, v, o))
	}
}

func enumOps(s *Statement, o state.Option, words []string) []state.Op {
	for i, word := range words {
		if len(s.Args) > 0 && s.Args[0].Text == word {
			return []state.Op{set(s, o, state.Int(i))}
		}
	}
	return nil
}

// textKeyword builds a keyword that takes one text argument; `no WORD` clears it.
func textKeyword(o state.Option, arg Arg, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true, Args: []Arg{arg}, Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Text(strings.Join(s.ArgTexts(0), "")))}, nil
		},
		reply: queryReply(func(s *state.Settings) string { return s.Get(o).Text() }),
	}
}

// enumWord builds a keyword that takes one of a fixed set of values.
func enumWord(o state.Option, help string) Keyword {
	among := o.Words()
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: true, NotOriginal: true, Help: help,
		Args:  []Arg{{Name: "HOW", Type: TypeEnum, Among: among}},
		ops:   func(s *Statement, _ *environment) ([]state.Op, error) { return enumOps(s, o, among), nil },
		reply: queryReply(func(s *state.Settings) string { return among[s.Get(o).Int()] }),
	}
}

// milliseconds builds a keyword that takes fractional seconds and stores milliseconds.
func milliseconds(o state.Option, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: true, NotOriginal: true, Help: help,
		Args:  []Arg{{Name: "SECONDS", Type: TypeSeconds, Min: state.MinHealthTime, Max: state.MaxHealthTime}},
		ops:   setNumber(o),
		reply: queryReply(func(s *state.Settings) string { return inSeconds(s.Get(o).Int()) }),
	}
}

// optionalMilliseconds is milliseconds with a `no` form, which stores 0.
func optionalMilliseconds(o state.Option, help string) Keyword {
	k := withNo(milliseconds(o, help), o, 0)
	k.reply = queryReply(func(s *state.Settings) string {
		if n := s.Get(o).Int(); n != 0 {
			return inSeconds(n)
		}
		return "off"
	})
	return k
}

// parsedKeyword builds a keyword for a text option whose syntax is validated by parse.
func parsedKeyword(o state.Option, negatable bool, help string, parse func(string) error, args ...Arg) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: negatable, PerService: true, NotOriginal: true, Args: args, Help: help,
		check: func(s *Statement) *Error {
			text := strings.Join(s.ArgTexts(0), " ")
			if s.No || text == "" {
				return nil
			}
			if err := parse(text); err != nil {
				return &Error{Pos: s.ArgPos(0), What: o.String() + ": " + err.Error()}
			}
			return nil
		},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Text(strings.Join(s.ArgTexts(0), " ")))}, nil
		},
		reply: queryReply(func(s *state.Settings) string {
			if text := s.Get(o).String(); text != "" {
				return text
			}
			return "off"
		}),
	}
}

// withNone adds a `no` form to a numeric keyword. That form stores the number none, which a query shows
// as "off". The keyword then replies to queries only.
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

// withNoList is withNone for a keyword that selects an access list by number or name.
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

// queryReply builds a reply function that answers only queries, which have no arguments.
func queryReply(value func(*state.Settings) string) func(*Statement, *state.View, *Local) string {
	return func(s *Statement, v *state.View, _ *Local) string {
		if s.No || len(s.Args) > 0 {
			return ""
		}
		return line(value(settings(s, v)))
	}
}
