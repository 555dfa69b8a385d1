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
	how, allowed := s.Args[2].Text, map[string]string{"backup": "clients", "drain": "check", "rehearse": "check", "remove": "force", "restore": "force", "revert": "check", "transfer": "force"}[what]
	switch {
	case allowed == "":
		return &Error{Pos: s.at(2), What: fmt.Sprintf("unexpected argument %q for cluster %s", how, what), Want: "the end of the line"}
	case how != allowed:
		return &Error{Pos: s.at(2), What: fmt.Sprintf("cluster %s with %q", what, how), Want: allowed + " or the end of the line"}
	}
	return nil
}

// clusterKeyword is the control command `cluster`.
var clusterKeyword = Keyword{
	Name: "cluster", Kind: KindRead, NotOriginal: true, Contexts: InControl,
	Args: []Arg{
		{Name: "WHAT", Type: TypeEnum, Among: []string{"json", "digest", "diff", "level", "log", "transfer", "drain", "undrain", "close", "rehearse", "backup", "restore", "remove", "recover", "revert", "force", "takeover"}, Optional: true},
		{Name: "NODE", Type: TypeText, Optional: true},
		{Name: "force|clients|check", Type: TypeText, Optional: true},
	},
	Help: "show the cluster's status, or act on the cluster",
	details: []string{
		"cluster json: the status as JSON",
		"cluster digest: checksums of the replicated state, to compare nodes",
		"cluster transfer: move the addresses to NODE, or to the best standby; with force, even if NODE is too slow to keep the connections",
		"cluster drain: NODE holds no address until undrain; with check, only say whether NODE can be switched off",
		"cluster close: reset the connections that NODE still serves after a planned move",
		"cluster remove: take NODE out of the cluster; with force, even if no majority remains",
		"cluster recover: continue with this node alone after a majority is lost; it prints what would be lost, and needs the cluster's name as confirmation",
		"cluster force COMMAND: apply a change on a node that holds the address without a quorum; its peer gets the change when it returns",
		"cluster takeover: this node of two takes the addresses without the usual evidence; only when you know that the other one is off",
		"cluster diff: compare this node's file, or that of NODE (-), with the cluster's settings (+)",
		"cluster revert: undo what diff shows; with check, only print it; if the files differ, name the NODE whose file to use",
		"cluster level: raise the state level now instead of a day after the upgrade; after that no node can go back",
		"cluster log: the latest changes of settings; a number limits how many",
		"cluster rehearse: move the addresses to NODE and back, and measure the gap; with check, only print the plan",
		"cluster backup FILE: save the settings; add clients to include the remembered clients",
		"cluster restore FILE: restore a backup; add force to accept one of another cluster",
		"cluster backup - or restore -: use penctl's standard output or input; only for root or pen's user on a Unix socket under Linux",
	},
	check: clusterCheck,
}

func clusterCheck(s *Statement) *Error {
	if len(s.Args) == 0 {
		return nil
	}
	switch what := s.Args[0].Text; {
	case (what == "drain" || what == "undrain" || what == "close") && len(s.Args) == 1:
		return &Error{Pos: s.at(0), What: "cluster " + what + " without a node", Want: "its name; penctl cluster lists the nodes"}
	case what == "remove" && len(s.Args) == 1:
		return &Error{Pos: s.at(0), What: "cluster remove without a node", Want: "its name; the word cluster tells which there are"}
	case what == "force":
		return &Error{Pos: s.at(0), What: "cluster force without a command", Want: "the change to make, as in: cluster force server 0 max 100"}
	case (what == "json" || what == "digest" || what == "level" || what == "takeover") && len(s.Args) > 1:
		return &Error{Pos: s.at(1), What: fmt.Sprintf("unexpected argument %q for cluster %s", s.Args[1].Text, what), Want: "the end of the line"}
	default:
		return clusterArgsCheck(s, what)
	}
}
