package simulation

import (
	"slices"
	"strings"
)

// This file draws the histories of the site `database`.

var (
	// Each begins and ends with one primary, two replicas and all nodes.
	databaseFaults = []theme{
		{anySite, "CUT holder; lose-primary; PAUSE; promote; rest; RETURN; rest; demote", ""},
		{anySite, "CUT NODE; lose-primary; promote; rest; reconnect all; rest; return-databases; rest; demote", ""},
		{anySite, "lose-primary; promote; rest; return-databases; rest; BLIP; rest; demote", ""},
		{anySite, "take-out-primary any; lose-primary; promote; rest; return-databases; ready-databases any; rest; BLIP; rest; demote", ""},
		{anySite, "promote, promote; PAUSE; UPSET; rest; start all, lose-primary; wait 5s; return-databases; PAUSE; promote", ""},
		{anySite, "CUT holder; wait 8s; EMPTY; PAUSE; reconnect all; rest; ready-databases any", ""},
		{anySite, "cut-from-next NODE; PAUSE; EMPTY; rest; heal-cuts; rest; ready-databases any", ""},
		{oneServes, "transfer holder; PAUSE; EMPTY; rest; ready-databases any, transfer holder; CUT draining; wait 8s; EMPTY; reconnect all; rest; ready-databases any", ""},
	}
	// These never end.
	databaseEndings = "lose-primary; promote, lose-primary; power-off holder; promote, lose-primary; promote; rest; return-databases; rest; lose-primary"
)

const (
	returns = "return-databases; PAUSE; reconnect all, reconnect all; PAUSE; return-databases"
	// A second thing happens before anybody has repaired the former primary.
	blips   = "lose-primary; wait 8s; return-databases, restart holder, restart all, transfer holder, power-off holder; wait 8s; start all"
	empties = "close-primary holder, close-primary all, take-out-primary holder, take-out-primary all; close-primary all"
)

func (d *drawing) databaseFaults() script {
	lines := script{"site " + strings.Join(d.features, " ") + " database"}
	for _, t := range d.some(databaseFaults, 3) {
		words := strings.NewReplacer("CUT", d.pick("isolate, unplug"), "RETURN", d.pick(returns), "BLIP", d.pick(blips), "EMPTY", d.pick(empties))
		lines = slices.Concat(lines, d.expand(words.Replace(t.choices)), script{"rest"})
	}
	return slices.Concat(lines, d.expand(databaseEndings), script{"rest"})
}
