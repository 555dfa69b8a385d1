package commands

import (
	"slices"

	"pen/internal/admin/facts"
	"pen/internal/node/preflight"
	"pen/state"
)

// userFileProblems reports the files of `path` and `auth` whose latest version this node cannot use,
// and those with a line that matches no client.
func (h *Handler) userFileProblems() (all []facts.Problem) {
	for _, s := range h.State.View().Services {
		for _, err := range h.Proxy.LineFileFaults(s.Name) {
			all = append(all, facts.Problem{
				Kind: facts.UserFile, Service: s.Name, Text: err.Error(),
				Why: "its last valid version stays in force, including any user or key that has been removed since",
				Fix: "repair the file, and let pen's user read it",
			})
		}
	}
	for _, idle := range h.Proxy.IdleLines(h.State.View()) {
		all = append(all, facts.Problem{
			Kind: facts.UserFile, Service: idle.Service, Text: idle.Error(),
			Why: "the file's other lines are in force", Fix: "correct the file",
		})
	}
	return all
}

// checkAddedLines refuses a command that names another file with a line that matches no client.
func (h *Handler) checkAddedLines(view *state.View, ops []state.Op) error {
	namesFile := func(op state.Op) bool {
		set, ok := op.(state.SetRestriction)
		return ok && set.Rule.File() != ""
	}
	if !slices.ContainsFunc(ops, namesFile) {
		return nil
	}
	if h.Revisions != nil {
		view = h.Revisions.WithFiles(view)
	}
	after, err := view.Preview(state.Command{Ops: ops})
	if err != nil {
		return err
	}
	return preflight.CheckAddedLines(view, after.WithFiles(view.Files()))
}
