//go:build linux

package main

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

// measureSiteCapacity is measureCapacity for the holders of clusters. Their clients are the browsers
// of the case "site", since h2load neither returns cookies nor reconnects after some requests.
func (j job) measureSiteCapacity() ([]report.Round, error) {
	nodes, err := j.startClusters()
	if err != nil {
		return nil, err
	}
	time.Sleep(settleTime)
	instances, err := findHolders(nodes)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if _, err := start(n.ID+".addresses", j.LoadCPU, "ip", "-n", n.ID, "-oneline", "monitor", "address"); err != nil {
			return nil, err
		}
		if slices.Contains(instances, n) {
			continue
		}
		if err := n.moveTo(j.LoadCPU); err != nil {
			return nil, err
		}
	}
	holders, err := j.limitAll(instances)
	if err != nil {
		return nil, err
	}
	sites := make([]site, len(holders))
	for i, holder := range holders {
		sites[i] = site{holder: holder, nodes: nodes[i*clusterSize:][:clusterSize]}
		if sites[i].clients, err = load.Connect(j.Case.Shape, remoteClients, listenAddrs(instances[i:i+1])); err != nil {
			return nil, err
		}
	}
	return j.eachRound(func() (report.Round, error) {
		return capacityRound(len(sites), func(i int) (report.Turn, error) { return j.siteTurn(&sites[i]) })
	})
}

// A site is a cluster with its clients.
type site struct {
	holder  limited
	nodes   []*instance
	clients *load.Clients
	moves   int // that earlier turns have reported
}

// siteTurn also reports the moves since the site's previous turn.
func (j job) siteTurn(s *site) (t report.Turn, err error) {
	if err := s.holder.quota.limit(j.Case.Share); err != nil {
		return t, err
	}
	began, err := j.read(s.holder)
	if err != nil {
		return t, err
	}
	answered, failure := s.clients.Run(j.Case.Time)
	if t, err = j.turnSince(began, s.holder); err != nil {
		return t, err
	}
	t.Answered = answered
	if failure != nil { // the clients stop at their first
		t.Failed = 1
	}
	moves, err := s.countMoves()
	t.Moves = moves - s.moves
	s.moves = moves
	return t, err
}

func (s *site) countMoves() (moves int, err error) {
	for _, n := range s.nodes {
		events, err := os.ReadFile(n.ID + ".addresses.log")
		if err != nil {
			return 0, err
		}
		moves += countReleases(string(events), n.Listen.Addr())
	}
	return moves, nil
}

// countReleases returns how often an address was removed, in the output of `ip monitor address`.
// Additions would count too many, since a holder renews its address.
func countReleases(events string, addr netip.Addr) (n int) {
	for line := range strings.Lines(events) {
		if strings.HasPrefix(line, "Deleted ") && strings.Contains(line, fmt.Sprintf(" inet %s/", addr)) {
			n++
		}
	}
	return n
}
