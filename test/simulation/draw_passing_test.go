package simulation

import (
	"slices"
	"strings"
)

// This file draws the histories in which each fault ends, after SPAN.

var (
	// One of these comes first in half of the histories. The best-ranked node would win an election
	// anyway, so most make another the holder.
	preludes = []theme{
		{oneServes, "transfer holder, transfer-to n3, restart holder", ""},
		{anySite, "power-off standby, stop standby, power-off holder, restart holder", ""},
	}
	passingFaults = []theme{
		{anySite, "CUT all; SPAN; reconnect all", ""},
		{anySite, "CUT all; SPAN; reconnect NODE; PAUSE; reconnect all, CUT all; SPAN; reconnect all; PAUSE; CUT all; wait 2s; reconnect all", ""},
		{anySite, "CUT holder; SPAN; reconnect all, CUT NODE; SPAN; reconnect all, cut-from-next NODE; SPAN; heal-cuts", ""},
		{anySite, "power-off NODE; SPAN; start all, kill NODE; SPAN; start all, stop NODE; SPAN; start all", ""},
		{anySite, "BREAK NODE; SPAN; repair-disk all, BREAK NODE; PAUSE; CUT all; SPAN; reconnect all; rest; repair-disk all", ""},
		{anySite, "lose-servers NODE; SPAN; regain-servers all, lose-route NODE; SPAN; regain-route all", ""},
		{oneServes, "transfer holder; PAUSE; CUT all; SPAN; reconnect all, drain holder; CUT standby; SPAN; reconnect all; rest; undrain all", ""},
		{oneServes, "drain holder; await answers false; CUT standby; SPAN; reconnect all; rest; undrain all, drain all; rest; CUT holder; SPAN; reconnect all; rest; undrain all", ""},
		{"pair", "CUT holder; SPAN; reconnect all, power-off NODE; SPAN; start all, power-off NODE; SPAN; stop holder; wait 8s; start all", ""},
		{"pair", "stop-router; SPAN; start-router, stop standby; PAUSE; stop-router; SPAN; rest; start-router", ""},
		{"pair", "stop standby; wait 5s; CUT all; SPAN; reconnect all; stop-router; rest; start all; start-router", ""},
		{"track", "fail-check NODE; SPAN; pass-check all, hang-check all; SPAN; pass-check all", ""},
		{"exec", "lose-token NODE; SPAN; regain-token all", ""},
	}
	// A span costs CPU time in proportion to its length, so each line is drawn a tenth as often as the one
	// before it, and only with the timing that has the fewest heartbeats.
	spans = []string{
		"100ms, 300ms, 700ms, 1s, 1500ms, 2s, 3s, 5s, 8s, 13s, 20s, 45s",
		"110s, 130s, 12m",
		"12m, 20m",
		"2h",
		"24h",
	}
)

func (d *drawing) span() string {
	line := 0
	for slices.Contains(d.features, "wan") && line < len(spans)-1 && d.IntN(10) == 0 {
		line++
	}
	return "wait " + d.pick(spans[line])
}

func (d *drawing) passingFaults() script {
	lines := script{"site " + strings.Join(d.features, " ") + " " + d.pick("clients, clients udp")}
	if d.IntN(2) == 0 {
		lines = slices.Concat(lines, d.expand(d.some(preludes, 1)[0].choices), script{"rest"})
	}
	for _, t := range d.some(passingFaults, 3) {
		for _, line := range d.expand(strings.ReplaceAll(t.choices, "CUT", d.pick("isolate, unplug"))) {
			if line == "SPAN" {
				line = d.span()
			} else {
				lines = append(lines, d.pick(", new-clients"))
			}
			lines = append(lines, line)
		}
		lines = append(lines, "rest")
	}
	return d.withCrowds(lines)
}

// withCrowds lets the affinity table overflow in a third of the histories, before some of their waits.
func (d *drawing) withCrowds(lines script) (all script) {
	crowded := d.IntN(3) == 0
	for _, line := range lines {
		if crowded && (strings.HasPrefix(line, "wait ") || line == "rest") && d.IntN(2) == 0 {
			all = append(all, "crowd")
		}
		all = append(all, line)
	}
	return all
}
