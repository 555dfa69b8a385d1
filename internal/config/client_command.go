package config

import (
	"fmt"
	"net/netip"
	"strings"

	"pen/internal/base/inet"
)

// clientKeyword is the control command `client`, which shows one client.
var clientKeyword = Keyword{
	Name: "client", Kind: KindRead, PerService: true, Contexts: InControl, NotOriginal: true,
	Args: []Arg{{Name: "ADDRESS", Type: TypeText}, {Name: "SERVICE", Type: TypeService, Optional: true}},
	Help: "show a client's server, since when and why it has it, and the client's connections",
	check: func(s *Statement) *Error {
		if _, ok := ClientAddress(s.Args[0].Text); !ok {
			return &Error{Pos: s.ArgPos(0), What: fmt.Sprintf("client %q", s.Args[0].Text), Want: "the address of a client"}
		}
		return nil
	},
}

// ClientAddress parses a client's address in any form that logs or users have: with a port, in
// brackets, IPv4-mapped, with a zone.
func ClientAddress(text string) (netip.Addr, bool) {
	if a, ok := inet.ParseAddr(text); ok {
		return a.Unmap().WithZone(""), true
	}
	if p, err := netip.ParseAddrPort(text); err == nil {
		return p.Addr().Unmap().WithZone(""), true
	}
	if inner, ok := strings.CutPrefix(text, "["); ok && strings.HasSuffix(inner, "]") {
		a, err := netip.ParseAddr(strings.TrimSuffix(inner, "]"))
		return a.Unmap().WithZone(""), err == nil
	}
	return netip.Addr{}, false
}
