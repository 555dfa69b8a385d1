package commands

import (
	"fmt"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// announcing returns how many nodes announce the anycast addresses, and how many are meant to.
func (s *clusterStatus) announcing() (some, of int) {
	for i := range s.Members {
		if m := &s.Members[i]; m.Role != cluster.RoleWitness {
			of++
			if m.Announcing {
				some++
			}
		}
	}
	return some, of
}

// anycastText stands in for holderText.
func (s *clusterStatus) anycastText() string {
	some, of := s.announcing()
	return fmt.Sprintf("anycast from %d of %d nodes; leader %s, term %d", some, of, s.name(s.Leader), s.Term)
}

// anycastProblems returns the nodes that have withdrawn although nobody asked them to, and whether
// none is left.
func (s *clusterStatus) anycastProblems() (all []facts.Problem) {
	if some, _ := s.announcing(); some == 0 {
		p := s.outage("announces the anycast address")
		p.Fix = "penctl cluster shows for each node why it does not"
		all = append(all, p)
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.Alive &&
			!m.Announcing &&
			!m.Drained &&
			m.Role != cluster.RoleWitness &&
			m.Role != cluster.RoleAbsent {
			all = append(all, facts.Problem{
				Kind: facts.NodeIneligible, Node: s.nameOf(m), Text: "node " + s.nameOf(m) + " does not announce the anycast address: " + m.Why,
				Why: "the other nodes get its clients",
			})
		} else if m.Announcing && m.FailedServices > s.self().FailedServices {
			all = append(all, facts.Problem{
				Kind: facts.NodeIneligible, Node: s.nameOf(m), Text: "node " + s.nameOf(m) + " announces the anycast address, but all servers of a service fail there",
				Why: "its clients of that service are not served", Fix: "check its network, or drain it while another node announces",
			})
		}
	}
	return all
}
