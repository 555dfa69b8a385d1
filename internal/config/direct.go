package config

import (
	"fmt"
	"net/netip"
	"slices"

	"pen/state"
)

// directKeywords configure direct server return (DSR).
var directKeywords = []Keyword{
	{
		Name: "dsr_if", Kind: KindReplicated, Negatable: true, PerService: true,
		Args: []Arg{{Name: "INTERFACE", Type: TypeText, public: true}},
		Help: "interface on which to forward packets to servers that reply to clients directly",
		Side: AtListener, NeedsMachine: true,
		check: func(s *Statement) *Error {
			if s.No || len(s.Args) == 0 {
				return nil
			}
			if err := checkInterface(s.Args[0].Text); err != nil {
				return &Error{Pos: s.ArgPos(0), What: err.Error()}
			}
			return nil
		},
		ops:    directOps,
		reject: directRefuse,
	},
	tarpitKeyword(listKeyword(state.OptTarpit, state.OptTarpitList, "access list of unused addresses that accept connections and never serve them; -1: none")).
		with(Traits{Side: AtListener}),
	{
		Name: "dsr_ip", Kind: KindIgnored, Args: []Arg{text("ADDRESS")},
		Help:     "accepted without effect, as in the original",
		noEffect: func(*Statement) string { return "the address is that of listen" },
	},
}

func directOps(s *Statement, _ *environment) ([]state.Op, error) {
	link := ""
	switch {
	case s.No:
	case len(s.Args) == 0:
		return nil, nil
	default:
		link = s.Args[0].Text
		if err := checkInterface(link); err != nil {
			return nil, rejectedWith("", err)
		}
	}
	return []state.Op{set(s, state.OptDirectLink, state.Text(link))}, nil
}

// directRefuse only logs a missing argument and sends no reply, as the original does.
func directRefuse(s *Statement) *Reply {
	if !s.No && len(s.Args) == 0 {
		return &Reply{Log: "dsr_if: expected an interface"}
	}
	return nil
}

// checkInterface rejects names that the kernel does not allow for an interface.
func checkInterface(name string) error {
	const longest = 15
	for _, c := range []byte(name) {
		if c <= ' ' || c == '/' || c == ':' || c == 0x7f {
			return fmt.Errorf("dsr_if: %q is not a valid interface name", name)
		}
	}
	if name == "" || name == "." || name == ".." || len(name) > longest {
		return fmt.Errorf("dsr_if: %q is not a valid interface name: it has 1 to %d characters", name, longest)
	}
	return nil
}

// tarpitKeyword makes k accept -1 and reply like the original, without a newline.
func tarpitKeyword(k Keyword) Keyword {
	k.Args = []Arg{{Name: "LIST", Type: TypeList, Min: state.NoList}}
	k.reply = func(s *Statement, v *state.View, _ *Local) string {
		return fmt.Sprintf("tarpit_acl = %v", settings(s, v).Tarpit)
	}
	return k
}

// Direct reports whether a service uses direct server return.
func Direct(s *state.Service) bool { return s.Engine() == state.EngineDirect }

// DirectToNode explains that a node cannot be a server of direct server return: the holder sends no
// packets to itself, and a standby must not have the address.
const DirectToNode = "with dsr_if, a server on one of the nodes answers no client: remove dsr_if and give the servers another port, " +
	"or replace the service with `track`"

// CanHold reports whether addr is the address of a peer that is not a witness.
func CanHold(peers []Peer, addr netip.Addr) bool {
	return slices.ContainsFunc(peers, func(p Peer) bool { return !p.Witness && p.Addr.Addr() == addr })
}
