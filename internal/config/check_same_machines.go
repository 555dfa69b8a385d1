package config

import (
	"net/netip"

	"pen/state"
)

// sameMachines recommends `hash machine` if two services share machines but may send one client to
// different ones. Without an explicit `hash`, a new service already has it.
func (c *checkRun) sameMachines(s *state.Service) {
	at := position{s.Name, "hash", 0}
	if _, explicit := c.positions[at]; !explicit || s.Follow != "" || s.Hash != state.HashOn || !choosesByAddress(s) {
		return
	}
	for _, other := range c.View.Services {
		if other == s || other.Follow == s.Name || !choosesByAddress(other) {
			continue
		}
		if sharedMachines(s, other, false) > 1 || sharedMachines(s, other, true) > 1 {
			c.warnf(at, "a client may get one machine here and another in service %s: with `hash machine` in both it gets the same, or with `follow %s` here", other.Name, other.Name)
			return
		}
	}
}

// choosesByAddress reports whether the client's address alone says which server it gets.
func choosesByAddress(s *state.Service) bool {
	return (s.Hash == state.HashOn || s.Hash == state.HashMachine) &&
		!s.HashesKey() &&
		!s.RoundRobin &&
		!s.TakesWeightedTurns() &&
		!s.LeastConn &&
		!s.Weight &&
		!s.Prio
}

// sharedMachines counts the machines on which both services have a backup server if backups is set, and
// otherwise those on which both have a regular server. A hash never chooses between the two kinds.
func sharedMachines(s, other *state.Service, backups bool) (shared int) {
	ofKind := func(v *state.Server) bool { return (v.Backup != state.BackupOff) == backups }
	here := machinesOf(s, ofKind)
	for machine := range machinesOf(other, ofKind) {
		if here[machine] {
			shared++
		}
	}
	return shared
}

// machinesOf returns the machines of those servers of s that count.
func machinesOf(s *state.Service, counts func(*state.Server) bool) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for i := range s.Servers {
		v := &s.Servers[i]
		if a := v.Machine(); a.IsValid() && !a.IsUnspecified() && counts(v) {
			all[a] = true
		}
	}
	return all
}
