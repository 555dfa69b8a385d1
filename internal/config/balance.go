package config

import (
	"slices"
	"strings"

	"pen/state"
)

// `balance` and `sticky` store nothing of their own. Each sets all the older options that it stands
// for, listed in StandsFor, so that an earlier value of one of them cannot silently override it.

var balanceKeyword = Keyword{
	Name: "balance", Kind: KindReplicated, PerService: true, NotOriginal: true,
	Args: []Arg{
		{Name: "METHOD", Type: TypeEnum, Among: []string{"roundrobin", "weighted_roundrobin", "leastconn", "weight", "prio", "hash"}},
		{Name: "FORMULA", Type: TypeEnum, Among: slices.Concat(hashes, keySources), Optional: true},
		{Name: "NAME", Type: TypeText, Optional: true, public: true},
	},
	Help: "how a server is chosen for a client that has none",
	Side: AtServers, Requires: NeedRequestsForKey,
	StandsFor: []string{"weighted_roundrobin", "leastconn", "weight", "prio", "hash"},
	check:     checkBalance, ops: balanceOps, reply: queryReply(balanceOf),
}

var stickyKeyword = Keyword{
	Name: "sticky", Kind: KindReplicated, PerService: true, NotOriginal: true,
	Args: []Arg{
		{Name: "MODE", Type: TypeEnum, Among: []string{"address", "off", "cookie"}},
		{Name: "NAME", Type: TypeText, Optional: true, public: true},
	},
	Help: "keep a client on its server by its address, by pen's own cookie NAME, or not at all",
	Side: AtServers, Needs: []Need{NeedHTTPForCookie},
	StandsFor: []string{"roundrobin", "cookie"},
	check:     checkSticky, ops: stickyOps, reply: queryReply(stickyOf),
}

func checkBalance(s *Statement) *Error {
	key := keyOf(s)
	switch {
	case len(s.Args) > 1 && s.Args[0].Text != "hash":
		return &Error{Pos: s.ArgPos(1), What: s.Args[1].Text + " is only for balance hash", Want: "the end of the line"}
	case key == "" && len(s.Args) > 2:
		return &Error{Pos: s.ArgPos(2), What: "only balance hash query and header take a name", Want: "the end of the line"}
	}
	if _, err := state.ParseHashKey(key); err != nil {
		return &Error{Pos: s.ArgPos(len(s.Args) - 1), What: "balance hash: " + err.Error()}
	}
	return nil
}

func checkSticky(s *Statement) *Error {
	switch cookie := len(s.Args) > 0 && s.Args[0].Text == "cookie"; {
	case cookie && len(s.Args) == 1:
		return &Error{Pos: s.ArgPos(0), What: "sticky cookie without a value", Want: "the name of the cookie"}
	case cookie:
		if err := state.CheckCookieName(s.Args[1].Text); err != nil {
			return &Error{Pos: s.ArgPos(1), What: "sticky cookie: " + err.Error()}
		}
	case len(s.Args) > 1:
		return &Error{Pos: s.ArgPos(1), What: "only sticky cookie takes a name", Want: "the end of the line"}
	}
	return nil
}

func balanceOps(s *Statement, e *environment) ([]state.Op, error) {
	if len(s.Args) == 0 {
		return nil, nil
	}
	method, hash, turns := s.Args[0].Text, state.HashOff, state.WeightedOff
	switch {
	case len(s.Args) > 1 && keyOf(s) == "":
		hash = state.HashCompat + state.Hash(slices.Index(hashes, s.Args[1].Text))
	case method == "hash":
		hash = state.HashOn
	case method == "weighted_roundrobin":
		turns = state.WeightedSticky // with this value, the option roundrobin alone decides about stickiness
	}
	ops := []state.Op{
		set(s, state.OptHash, state.Int(int(hash))),
		set(s, state.OptWeightedRoundRobin, state.Int(int(turns))),
	}
	ops = append(ops, hashKeyOps(s, e, keyOf(s))...)
	for _, o := range []state.Option{state.OptLeastConn, state.OptWeight, state.OptPrio} {
		ops = append(ops, set(s, o, state.Bool(method == o.String())))
	}
	if e.draft.service(s.Service).turns == state.WeightedOn { // WeightedOn implied sticky off, which must remain
		ops = append(ops, set(s, state.OptRoundRobin, state.Bool(true)))
	}
	return ops, nil
}

func stickyOps(s *Statement, e *environment) ([]state.Op, error) {
	if len(s.Args) == 0 {
		return nil, nil
	}
	ops := []state.Op{
		set(s, state.OptRoundRobin, state.Bool(s.Args[0].Text == "off")),
		set(s, state.OptCookie, state.Text(strings.Join(s.ArgTexts(1), ""))),
	}
	if e.draft.service(s.Service).turns == state.WeightedOn {
		ops = append(ops, set(s, state.OptWeightedRoundRobin, state.Int(int(state.WeightedSticky))))
	}
	return ops, nil
}

// balanceOf returns the method in effect, whichever keywords have set it.
func balanceOf(s *state.Settings) string {
	switch {
	case s.Prio:
		return "prio"
	case s.TakesWeightedTurns():
		return "weighted_roundrobin"
	case s.LeastConn:
		return "leastconn"
	case s.Weight:
		return "weight"
	case s.HashesKey():
		return "hash " + s.HashKey.String()
	case s.Hash == state.HashOn:
		return "hash"
	case s.Hash != state.HashOff:
		return "hash " + hashes[s.Hash-state.HashCompat]
	}
	return "roundrobin"
}

func stickyOf(s *state.Settings) string {
	switch {
	case s.HTTP.Cookie != "":
		return "cookie " + s.HTTP.Cookie
	case s.IsSticky():
		return "address"
	}
	return "off"
}
