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
			return &Error{Pos: s.ArgPos(1), What: fmt.Sprintf("cluster log %q", s.Args[1].Text), Want: "how many changes, 1 or more"}
		}
	case (what == "backup" || what == "restore") && len(s.Args) == 1:
		return &Error{Pos: s.ArgPos(0), What: "cluster " + what + " without a file", Want: "its name"}
	}
	if len(s.Args) < 3 {
		return nil
	}
	how, allowed := s.Args[2].Text, map[string]string{
		"backup":   "clients",
		"drain":    "check",
		"rehearse": "check",
		"remove":   "force",
		"restore":  "force",
		"revert":   "check",
		"transfer": "force",
	}[what]
	switch {
	case allowed == "":
		return &Error{Pos: s.ArgPos(2), What: fmt.Sprintf("unexpected argument %q for cluster %s", how, what), Want: "the end of the line"}
	case how != allowed:
		return &Error{Pos: s.ArgPos(2), What: fmt.Sprintf("cluster %s with %q", what, how), Want: allowed + " or the end of the line"}
	}
	return nil
}

// clusterKeyword is the control command `cluster`.
var clusterKeyword = Keyword{
	Name: "cluster", Kind: KindRead, NotOriginal: true, Contexts: InControl,
	Args: []Arg{
		{
			Name: "WHAT",
			Type: TypeEnum,
			Among: []string{
				"json", "digest", "diff", "level", "log", "transfer", "drain", "undrain",
				"close", "rehearse", "backup", "restore", "remove", "recover", "revert", "force", "takeover",
			},
			Optional: true,
		},
		{Name: "NODE", Type: TypeText, Optional: true},
		{Name: "force|clients|check", Type: TypeText, Optional: true},
	},
	Help:  "show the cluster's status, or act on the cluster",
	check: clusterCheck,
}

func clusterCheck(s *Statement) *Error {
	if len(s.Args) == 0 {
		return nil
	}
	switch what := s.Args[0].Text; {
	case (what == "drain" || what == "undrain" || what == "close") && len(s.Args) == 1:
		return &Error{Pos: s.ArgPos(0), What: "cluster " + what + " without a node", Want: "its name; penctl cluster lists the nodes"}
	case what == "remove" && len(s.Args) == 1:
		return &Error{Pos: s.ArgPos(0), What: "cluster remove without a node", Want: "its name; the word cluster tells which there are"}
	case what == "force":
		return &Error{Pos: s.ArgPos(0), What: "cluster force without a command", Want: "the change to make, as in: cluster force server 0 max 100"}
	case (what == "json" || what == "digest" || what == "level" || what == "takeover") && len(s.Args) > 1:
		return &Error{Pos: s.ArgPos(1), What: fmt.Sprintf("unexpected argument %q for cluster %s", s.Args[1].Text, what), Want: "the end of the line"}
	default:
		return clusterArgsCheck(s, what)
	}
}
