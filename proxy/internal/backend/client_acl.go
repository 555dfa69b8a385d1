package backend

import (
	"net/netip"

	"pen/internal/base/inet"
	"pen/state"
)

// A client that client_acl denies goes to the abuse server, or is refused if there is none. The rules
// of a list are matched by package acl. The caller turns a refused client away; RefusesEarly lets it
// do so before a TLS handshake.

// passesClientACL reports whether client_acl permits a client, given as a canonical address.
func (cfg *serviceConfig) passesClientACL(client netip.Addr) bool {
	return cfg.acls.Permits(cfg.ClientACL, client)
}

// admitByClientACL reports whether client_acl permits a client that has really arrived. Unlike
// passesClientACL, it also counts a hit for the deciding entry.
func (cfg *serviceConfig) admitByClientACL(client netip.Addr) bool {
	return cfg.acls.Admit(cfg.ClientACL, client)
}

// deny directs the selection of a client that client_acl denies to the abuse server, if there is one.
// It never falls back to the regular servers or the emergency server.
func (sel *Selection) deny(cfg *serviceConfig) {
	sel.index = state.Abuse
	sel.refusal = RefusedAbuse
	if cfg.abuse == nil {
		sel.index = state.None
		sel.stage = exhausted
		sel.refusal = RefusedACL
	}
}

// DeniedByACL reports whether client_acl denies the client and there is no abuse server to take it.
func (s *Service) DeniedByACL(client netip.Addr) bool {
	cfg := s.config.Load()
	return cfg.abuse == nil && !cfg.passesClientACL(inet.Canonical(client))
}

// Admits reports whether client_acl and the server's own access list let a client use v. The abuse
// server admits just the clients that client_acl denies.
func (s *Service) Admits(v *Server, client netip.Addr) bool {
	cfg, client := s.config.Load(), inet.Canonical(client)
	if cfg.passesClientACL(client) == (v.index == state.Abuse) {
		return false
	}
	return v.index < 0 || cfg.isRemoved(v) || cfg.acls.Permits(cfg.slots[v.index].acl, client)
}

// Permits reports whether one of the access lists that Configure was given permits an address.
func (s *Service) Permits(list state.List, client netip.Addr) bool {
	return s.config.Load().acls.Permits(list, inet.Canonical(client))
}

// HasPermitEntry reports whether an entry of the access list permits addr. Unlike Permits, it ignores
// the list's default.
func (s *Service) HasPermitEntry(list state.List, addr netip.Addr) bool {
	return s.config.Load().acls.HasPermitEntry(list, inet.Canonical(addr))
}

// IsExempt reports whether a client is exempt from the per-client limits, as is one without an IP
// address.
func (s *Service) IsExempt(client netip.Addr) bool {
	exempt := s.Spec().ClientLimits.Exempt
	return !client.IsValid() || (!exempt.None() && s.Permits(exempt, client))
}

// CountDenied counts the refusal of a client that is DeniedByACL, and a hit for the deciding entry.
func (s *Service) CountDenied(client netip.Addr) {
	s.config.Load().admitByClientACL(inet.Canonical(client))
	s.countRefusal(RefusedACL, client)
}

// Banned reports whether the client is banned. A ban applies to all services.
func (s *Service) Banned(client netip.Addr) bool { return s.config.Load().acls.Bans.Has(client) }
