package commands

import (
	"strings"

	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/internal/node/reload"
	"pen/state"
)

// Faults are what `pen --check` would refuse in the configuration of a running site.
type Faults struct {
	Lines    config.Report
	Unmerged bool // the node's file has an edit that is not in force because of them

	// Unapplied is why a standalone node cannot serve some of its settings; may be nil.
	Unapplied error

	// NoCountries is set while a list denies countries, and this node has no database.
	NoCountries bool

	// Withheld are the defaults of health checks that services lack, although no line says so.
	Withheld []state.Set
}

// faultProblems reports the faults of the configuration.
func (h *Handler) faultProblems() (all []facts.Problem) {
	if h.Faults == nil {
		return nil
	}
	found := h.Faults()
	if found.Unmerged {
		all = append(all, facts.Problem{
			Kind: facts.Unmerged, Text: "the services in " + h.Local().File + " differ from the stored ones, and are not in force",
			Why: "a file with errors changes no service", Fix: "correct what `pen --check` reports, and reload",
		})
	}
	for _, f := range found.Lines {
		all = append(all, facts.Problem{
			Kind: facts.Misplaced, Text: f.Err().Error(),
			Why: "the configuration does not act as it reads, and no edit is accepted until that is corrected",
			Fix: "correct the file, and reload or apply it",
		})
	}
	if found.Unapplied != nil {
		all = append(all, facts.Problem{
			Kind: facts.Unapplied, Text: strings.ReplaceAll(found.Unapplied.Error(), "\n", "; "),
			Why: "that service refuses its clients, or keeps its former settings", Fix: "correct the file or the setting, or free the port",
		})
	}
	if found.NoCountries {
		all = append(all, facts.Problem{
			Kind: facts.Misplaced, Text: "geoip_db cannot be read on this node", Why: "clients from denied countries are admitted",
			Fix: "install the database; pen reads it as soon as it is there",
		})
	}
	for _, set := range found.Withheld {
		if set.Option != state.OptSinglePrimary {
			continue
		}
		all = append(all, facts.Problem{
			Kind: facts.TwoPrimaries, Service: set.Service, Text: "service " + set.Service + " checks for a primary, but several servers may get writes",
			Why: h.whyWithheld("single_primary", set),
			Fix: "write `single_primary`, or `no single_primary` if the servers are poolers of one database",
		})
	}
	return all
}

// withheldNotes names the services that lack `health_all_down refuse`. That is no problem, since it may be
// what a command has asked for.
func (h *Handler) withheldNotes() (all []string) {
	if h.Faults == nil {
		return nil
	}
	for _, set := range h.Faults().Withheld {
		if set.Option == state.OptHealthAllDown {
			why := h.whyWithheld("health_all_down refuse", set)
			all = append(all, set.Service+": "+why+"; write that line, or `health_all_down serve` to keep the present value")
		}
	}
	return all
}

// whyWithheld says that a service lacks the default with that line, and what the default would do now.
func (h *Handler) whyWithheld(line string, set state.Set) string {
	lacks := "it lacks the default `" + line + "` since an upgrade or a command"
	if harm := (reload.State{View: h.State.View()}).HarmOf(set); harm != "" {
		return lacks + ", and the default could stop it: " + harm
	}
	return lacks + ", although the default would refuse no client now"
}
