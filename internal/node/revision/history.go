package revision

import (
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/internal/config"
	"pen/state"
)

// Origin splits the author of a change into the command that added or dropped a revision, without
// its arguments, and the requester. For any other change, command is empty.
func Origin(by string) (command, requester string) {
	by = strings.TrimPrefix(by, overriddenReload)
	line, requester, found := strings.Cut(by, ", ")
	command, _, _ = strings.Cut(line, " ")
	if found && (line == "restore" || slices.Contains([]string{"apply", "edit", "replace", "rollback", "revisions"}, command)) {
		return command, requester
	}
	return "", by
}

// overriddenReload precedes the requester of a reload that needed the word `anyway`.
const overriddenReload = "reload " + config.Anyway + ", "

// MarkOverridden returns the author of an apply, edit, replace or reload, with the note that the change
// needed the word `anyway`. Origin ignores the note.
func MarkOverridden(by string) string {
	marked := overriddenReload + by
	if command, requester := Origin(by); command != "" {
		marked = command + " " + config.Anyway + ", " + requester
	}
	return textfmt.Truncate(marked, state.MaxText)
}

// IsOverridden reports whether the command in the author of a change ends with the word `anyway`.
func IsOverridden(by string) bool {
	_, requester := Origin(by)
	return strings.HasSuffix(strings.TrimSuffix(by, requester), " "+config.Anyway+", ")
}

// A Summary says how a revision differs from the one before it.
type Summary struct {
	state.Revision
	Changes []string // as Draft.Changes words them; empty if either revision is gone or cannot be read
	NewText bool
}

// History returns a summary of each revision of v, oldest first. The caller must not modify it.
func (k *Keeper) History(v *state.View) []Summary {
	all := v.Revisions()
	if len(all) == 0 {
		return nil
	}
	if known := k.history.Load(); known != nil && (*known)[len(*known)-1].ID == v.Revision().ID {
		return *known
	}
	var before *state.Files
	if all[0].Number == 1 {
		before = &state.Files{}
	}
	history := make([]Summary, len(all))
	for i, r := range all {
		files := k.peek(r)
		history[i].Revision = r
		if before != nil && files != nil {
			history[i].Changes, history[i].NewText = changedFiles(before, files), !sameText(before, files)
			if i > 0 && all[i-1].Number != r.Number-1 { // the renewals between them are gone
				history[i].Changes = changes(before.Texts, files.Texts)
			}
		}
		before = files
	}
	k.history.Store(&history)
	return history
}

// peek returns the files of a revision, or nil. Unlike Open, it displaces none that are in use.
func (k *Keeper) peek(r state.Revision) (files *state.Files) {
	if k.decrypt(r, &files) != nil {
		return nil
	}
	return files
}
