package config

import (
	"fmt"
	"strconv"
)

// clusterArgsCheck validates the arguments that clusterCheck does not.
func clusterArgsCheck(s *Statement, what string) *Error {
	switch {
	case what == "log" && len(s.Args) > 1:
		if n, err := strconv.Atoi(s.Args[1].Text); err != nil || n < 1 {
			return &Error{Pos: s.at(1), What: fmt.Sprintf("cluster log %q", s.Args[1].Text), Want: "how many changes, 1 or more"}
		}
	case (what == "backup" || what == "restore") && len(s.Args) == 1:
		return &Error{Pos: s.at(0), What: "cluster " + what + " without a file", Want: "its name"}
	}
	if len(s.Args) < 3 {
		return nil
	}
	how, allowed := s.Args[2].Text, map[string]string{"backup": "clients", "rehearse": "check", "remove": "force", "restore": "force", "revert": "check"}[what]
	switch {
	case allowed == "":
		return &Error{Pos: s.at(2), What: fmt.Sprintf("%q is too much for cluster %s", how, what), Want: "the end of the line"}
	case how != allowed:
		return &Error{Pos: s.at(2), What: fmt.Sprintf("cluster %s with %q", what, how), Want: "the word " + allowed + ", or the end of the line"}
	}
	return nil
}

// clusterKeyword is the control command `cluster`.
var clusterKeyword = Keyword{
	Name: "cluster", Kind: KindRead, NotOriginal: true, Contexts: InControl,
	Args: []Arg{
		{Name: "WHAT", Type: TypeEnum, Among: []string{"json", "digest", "diff", "level", "log", "transfer", "drain", "undrain", "rehearse", "backup", "restore", "remove", "recover", "revert", "force", "takeover"}, Optional: true},
		{Name: "NODE", Type: TypeText, Optional: true},
		{Name: "force|clients|check", Type: TypeText, Optional: true},
	},
	Help: "tell about the cluster, or act on it",
	details: []string{
		"with json: the same for programs",
		"with digest: sums of what is replicated, equal on nodes that have the same",
		"with transfer: another node takes the addresses, NODE or the best one",
		"with drain: NODE holds no address until undrain",
		"with remove: NODE is taken out of the cluster; with force also when no majority is left then",
		"with recover: after the loss of a majority this node goes on alone; tells what is lost, and asks for the cluster's name as NODE",
		"with force COMMAND: the change COMMAND is made on this node, which holds the address without a quorum, and on the other one when it is back",
		"with takeover: this node of two takes the addresses without the usual evidence; only when you know that the other one is off",
		"with diff: the lines that only this node's file has, -, or NODE's, and only the cluster, +",
		"with revert: undoes what diff shows, and tells it; with check it only tells; NODE is the one whose file counts, if they differ",
		"with level: what a new version adds to the common state is used at once, not a day after all nodes know it; then no node can go back",
		"with log: the last changes of settings, a number says how many",
		"with rehearse: the addresses move to NODE and back, and how long nobody answered is measured; with check it only tells the plan",
		"with backup FILE: the settings into a file, and with the word clients the known clients too",
		"with restore FILE: all of that as it was; of another cluster with the word force",
	},
	check: clusterCheck,
}

func clusterCheck(s *Statement) *Error {
	if len(s.Args) == 0 {
		return nil
	}
	switch what := s.Args[0].Text; {
	case (what == "drain" || what == "undrain") && len(s.Args) == 1:
		return &Error{Pos: s.at(0), What: "cluster " + what + " without a node", Want: "its name; the word cluster tells which there are"}
	case what == "remove" && len(s.Args) == 1:
		return &Error{Pos: s.at(0), What: "cluster remove without a node", Want: "its name; the word cluster tells which there are"}
	case what == "force":
		return &Error{Pos: s.at(0), What: "cluster force without a command", Want: "the change to make, as in: cluster force server 0 max 100"}
	case (what == "json" || what == "digest" || what == "level" || what == "takeover") && len(s.Args) > 1:
		return &Error{Pos: s.at(1), What: fmt.Sprintf("%q is too much for cluster %s", s.Args[1].Text, what), Want: "the end of the line"}
	default:
		return clusterArgsCheck(s, what)
	}
}
