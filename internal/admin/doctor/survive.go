package doctor

import (
	"fmt"
	"slices"

	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/internal/node/preflight"
	"pen/internal/node/self"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// cannotSurvive finds what keeps connections of a service with `survive` from outliving this node.
// A standby that lacks the holder's table reports that itself, as the reason why it is not eligible.
func cannotSurvive(m *machine) (all []facts.Problem, err error) {
	promotes := false
	for _, s := range m.view.Services {
		if !s.Survive || config.SurviveObstacle(s, m.local) != "" || self.Witness(m.local) {
			continue
		}
		promotes = promotes || s.Protocol == state.TCP
		if err := preflight.CheckSurviveInterfaces(s, m.local); err != nil {
			all = append(all, facts.Problem{
				Service: s.Name, Text: fmt.Sprintf("service %s: %v", s.Name, err),
				Why: "its connections end with their node, in spite of survive", Fix: preflight.SurviveInterfaceAdvice,
			})
		}
		if err := config.CheckSurviveSources(s, m.local, proxy.SourceTowards); err != nil {
			all = append(all, facts.Problem{
				Service: s.Name, Text: fmt.Sprintf("service %s: %v", s.Name, err),
				Why: "connections to there end with their node, in spite of survive", Fix: config.SurviveSourceAdvice,
			})
		}
	}
	if !promotes {
		return all, nil
	}
	links, err := vip.InspectKernelPath(m.vipConfig())
	return append(all, kernelPathFindings(m.local, m.kernelPathErr, links)...), err
}

// vipConfig returns what package vip needs to inspect this node's addresses.
func (m *machine) vipConfig() vip.Config {
	cfg := vip.Config{Name: m.local.Cluster}
	for _, v := range m.local.VIPs {
		cfg.Addresses = append(cfg.Addresses, vip.Address(v))
	}
	return cfg
}

// kernelPathFindings judges the kernel path. unavailable is why the process has none, if it knows.
func kernelPathFindings(l *config.Local, unavailable string, links []vip.InterfaceReport) (all []facts.Problem) {
	const noSurvival = "TCP connections neither outlive this node nor can move to it"
	explained := false
	var merging []string
	for _, link := range links {
		if link.ForeignIngress {
			explained = true
			all = append(all, facts.Problem{
				Text: link.Name + " has the ingress qdisc of another program", Why: noSurvival,
				Fix: fmt.Sprintf("tc qdisc del dev %s ingress, and let that program use clsact", link.Name),
			})
		}
		merging = append(merging, link.LRO...)
	}
	slices.Sort(merging)
	for _, card := range slices.Compact(merging) { // several VLANs can share a card
		all = append(all, facts.Problem{
			Text: "large receive offload is on for " + card, Why: "merged packets cannot be forwarded, so promoted connections may stall",
			Fix: fmt.Sprintf("ethtool -K %s lro off, and in the network configuration", card),
		})
	}
	if unavailable != "" && !explained {
		all = append(all, facts.Problem{
			Text: "survive: " + unavailable, Why: noSurvival,
			Fix: "if pen lacks capabilities: " + config.SurviveDropInAdvice(l) + "; otherwise the kernel is too old or forbids eBPF",
		})
	}
	return all
}
