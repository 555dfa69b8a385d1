package commands

import (
	"fmt"

	"pen/internal/admin/facts"
	"pen/internal/node/dns"
)

// discoveryProblems returns what keeps services from having the servers that DNS should list.
func discoveryProblems(troubles []dns.Trouble) (all []facts.Problem) {
	for _, t := range troubles {
		if t.Err != nil {
			fix := "check the name server, and the name's A and AAAA records"
			if t.Port == 0 {
				fix = "check the name server and the name's SRV records; for A and AAAA records, give discover a port"
			}
			all = append(all, facts.Problem{
				Kind: facts.DiscoveryFailed, Service: t.Service, Text: fmt.Sprintf("discover %s fails: %v", t.Name, t.Err),
				Why: "the servers that work stay, but new ones may be missing", Fix: fix,
			})
		}
		if t.Unplaced > 0 {
			all = append(all, facts.Problem{
				Kind: facts.DiscoveryFull, Service: t.Service,
				Text: fmt.Sprintf("discover %s: slots %d-%d have no room for %d of its servers", t.Name, t.First, t.Last, t.Unplaced),
				Why:  "those servers get no clients", Fix: "give discover a larger range of slots",
			})
		}
	}
	return all
}
