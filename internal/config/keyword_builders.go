package config

import (
	"strconv"
	"strings"

	"pen/state"
)

func seconds(low int) Arg { return Arg{Name: "SECONDS", Type: TypeInt, Min: low, Max: maxInt} }

func count(low, high int) Arg { return Arg{Name: "N", Type: TypeInt, Min: low, Max: high} }

// onOff is a word that turns a setting of a service on, and `no` off.
func onOff(o state.Option, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: !o.Global(), Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			return []state.Op{set(s, o, state.Bool(!s.No))}, nil
		},
	}
}

// number is a word with one number, which it tells when there is none.
func number(o state.Option, arg Arg, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: !o.Global(), Args: []Arg{arg}, Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Int(s.Args[0].Int))}, nil
		},
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if n := valueOf(s, v, o); !arg.Auto || n != 0 {
				return lineInt(n)
			}
			return line(auto)
		},
	}
}

// withMaximum answers the control port when a number is beyond what can be; the
// original tried, and ended itself.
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

// onlyGrows takes a number as it is at start; later a smaller one does nothing,
// as in the original.
func onlyGrows(o state.Option, k Keyword) Keyword {
	ops := k.ops
	k.ops = func(s *Statement, e *environment) ([]state.Op, error) {
		least := 1
		if e.setting != nil {
			least = e.setting(s.Service, o) + 1
		}
		if len(s.Args) > 0 && s.Args[0].Int < least && !s.isAuto() {
			return nil, nil
		}
		return ops(s, e)
	}
	return k
}

// withoutReply takes the answer away.
func withoutReply(k Keyword) Keyword { k.reply = nil; return k }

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

// fileKeyword is the name of a file or directory, or none.
func fileKeyword(o state.Option, arg, help string) Keyword {
	k := Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, PerService: !o.Global(), NotOriginal: true,
		Args: []Arg{{Name: arg, Type: TypePath}}, Help: help,
		details: []string{"a relative path begins beside the file that names it"},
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
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if s.No || len(s.Args) > 0 {
				return ""
			}
			return line(textOf(s, v, o))
		},
	}
	return k
}

func enumOps(s *Statement, o state.Option, words []string) []state.Op {
	for i, word := range words {
		if len(s.Args) > 0 && s.Args[0].Text == word {
			return []state.Op{set(s, o, state.Int(i))}
		}
	}
	return nil
}

// textKeyword is a word with one argument, or none.
func textKeyword(o state.Option, arg Arg, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: true, PerService: true, NotOriginal: true, Args: []Arg{arg}, Help: help,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Text(strings.Join(s.texts(0), "")))}, nil
		},
		reply: queryReply(func(s *state.Settings) string { return s.Get(o).Text() }),
	}
}

// enumWord is a word with one of several values.
func enumWord(o state.Option, among []string, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: true, NotOriginal: true, Help: help,
		Args:  []Arg{{Name: "HOW", Type: TypeEnum, Among: among}},
		ops:   func(s *Statement, _ *environment) ([]state.Op, error) { return enumOps(s, o, among), nil },
		reply: queryReply(func(s *state.Settings) string { return among[s.Get(o).Int()] }),
	}
}

// milliseconds is a word of seconds that may have a fraction.
func milliseconds(o state.Option, help string) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, PerService: true, NotOriginal: true, Help: help,
		Args: []Arg{{Name: "SECONDS", Type: TypeSeconds, Min: state.MinHealthTime, Max: state.MaxHealthTime}},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Int(s.Args[0].Int))}, nil
		},
		reply: queryReply(func(s *state.Settings) string { return inSeconds(s.Get(o).Int()) }),
	}
}

// parsedKeyword is a word of a text with a form of its own.
func parsedKeyword(o state.Option, negatable bool, help string, parse func(string) error, args ...Arg) Keyword {
	return Keyword{
		Name: o.String(), Kind: KindReplicated, Negatable: negatable, PerService: true, NotOriginal: true, Args: args, Help: help,
		check: func(s *Statement) *Error {
			text := strings.Join(s.texts(0), " ")
			if s.No || text == "" {
				return nil
			}
			if err := parse(text); err != nil {
				return &Error{Pos: s.at(0), What: o.String() + ": " + err.Error()}
			}
			return nil
		},
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			if !s.No && len(s.Args) == 0 {
				return nil, nil
			}
			return []state.Op{set(s, o, state.Text(strings.Join(s.texts(0), " ")))}, nil
		},
		reply: queryReply(func(s *state.Settings) string {
			if text := s.Get(o).String(); text != "" {
				return text
			}
			return "off"
		}),
	}
}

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

// withNotes adds to what help says of the word alone.
func withNotes(k Keyword, more ...string) Keyword { k.details = more; return k }

// withHelpLines gives a word lines that help says of it alone.
func withHelpLines(k Keyword, lines ...string) Keyword { k.details = lines; return k }

// withDetails says more in the help of this word alone.
func withDetails(k Keyword, more ...string) Keyword {
	k.details = more
	return k
}
