package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"pen/state"
)

const maxBanMinutes = 365 * 24 * 60

var (
	banAddress = Arg{Name: "ADDRESS[/LENGTH]", Type: TypeText, public: true}

	banKeyword = Keyword{
		Name: "ban", Kind: KindReplicated, Contexts: InControl, NotOriginal: true,
		Args:  []Arg{banAddress, {Name: "MINUTES", Type: TypeInt, Min: 1, Max: maxBanMinutes, Optional: true}},
		Help:  "refuse a client in all services and close its connections, for MINUTES or until unban",
		check: checkBan, ops: banOps,
	}
	unbanKeyword = Keyword{
		Name: "unban", Kind: KindReplicated, Contexts: InControl, NotOriginal: true,
		Args: []Arg{banAddress}, Help: "lift a ban",
		check: checkBan, ops: unbanOps,
	}
)

// BanPrefix returns the clients that `ban` or `unban` is about.
func (s *Statement) BanPrefix() netip.Prefix {
	text := s.Args[0].Text
	p, _ := netip.ParsePrefix(text)
	// The forms of inet_aton are typing errors here: 192.0.2 would ban 192.0.0.2.
	if a, ok := ClientAddress(text); ok && (strings.Contains(text, ":") || text == a.String()) {
		return netip.PrefixFrom(a, a.BitLen())
	}
	if p.Addr().Is4In6() {
		return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p
}

func checkBan(s *Statement) *Error {
	err := &Error{Pos: s.ArgPos(0), What: fmt.Sprintf("%q for %s", s.Args[0].Text, s.Keyword.Name)}
	switch p := s.BanPrefix(); {
	case s.Service != state.DefaultService:
		err.What = s.Keyword.Name + " applies to all services: leave out `service " + s.Service + "`, or use client_acl"
	case !p.IsValid():
		err.Want = "an address or a network, such as 192.0.2.7 or 2001:db8::/64"
	case p.Bits() == 0:
		err.Want = "fewer clients than all; see maintenance"
	case p != p.Masked():
		err.Want = fmt.Sprintf("the address %v or the network %v", p.Addr(), p.Masked())
	default:
		return nil
	}
	return err
}

func banOps(s *Statement, _ *environment) ([]state.Op, error) {
	now := time.Now() // wall-clock time, whereas the environment has the state's clock
	ban := state.Ban{Prefix: s.BanPrefix(), Until: state.Forever}
	if len(s.Args) > 1 {
		ban.Until = state.At(now.Add(time.Duration(s.Args[1].Int) * time.Minute))
	}
	return []state.Op{state.SetBan{Ban: ban, Now: state.At(now)}}, nil
}

func unbanOps(s *Statement, e *environment) ([]state.Op, error) {
	o := state.SetBan{Prefix: s.BanPrefix(), Now: state.At(time.Now())}
	err := fmt.Errorf("%s is not banned; see penctl bans", o.Clients())
	for _, b := range e.view.Bans(o.Now) {
		if b.Prefix == o.Prefix {
			return []state.Op{o}, nil
		}
		if b.Prefix.Overlaps(o.Prefix) {
			err = fmt.Errorf("%s has no ban of its own; it overlaps the ban of %s", o.Clients(), b.Clients())
		}
	}
	return nil, rejectedWith("", err)
}
