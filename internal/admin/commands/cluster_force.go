package commands

import (
	"context"
	"errors"
	"slices"
	"strings"

	"pen/internal/admin/facts"
	"pen/internal/config"
)

var errNoForce = errors.New("only what the control port sets for the whole cluster can be forced, such as: cluster force server 0 max 100")

// canBeForced reports whether a request may follow `cluster force`.
func (r request) canBeForced() bool {
	switch r.name() {
	case "reload", "include", "revert", "cluster revert", "cluster restore", "cluster drain", "cluster undrain":
		return true
	case "apply", "edit", "replace", "rollback":
		return true
	case "revisions":
		return r.arg(0) == "drop"
	}
	return r.Keyword.Kind == config.KindReplicated
}

// forcedCommand strips the prefix `cluster force` from a line. If no command follows it, the line
// is returned unchanged.
func forcedCommand(line string) (command string, force bool) {
	rest, ok := line, true
	for _, word := range []string{"cluster", "force"} {
		var first string
		first, rest, _ = strings.Cut(strings.TrimLeft(rest, " "), " ")
		ok = ok && first == word
	}
	if rest = strings.TrimLeft(rest, " "); !ok || strings.TrimRight(rest, " \r\n\x00") == "" {
		return line, false
	}
	return rest, true
}

// PartnerHasForced reports whether this node is one of a pair whose other node has forced changes that are not
// committed yet, or does not answer.
func (h *Handler) PartnerHasForced(ctx context.Context) bool {
	c := h.clusterStatus()
	if c.Voters != 2 {
		return false
	}
	answers := askOthers[[]facts.Problem](ctx, h, c, askProblems)
	isForced := func(p facts.Problem) bool { return p.Kind == facts.ForcedChanges }
	return len(answers) == 0 || slices.ContainsFunc(slices.Concat(answers...), isForced)
}
