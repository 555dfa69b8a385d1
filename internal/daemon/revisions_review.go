package daemon

import (
	"context"
	"errors"
	"fmt"

	"pen/internal/admin/commands"
	"pen/internal/base/notice"
	"pen/internal/node/review"
	"pen/internal/node/revision"
	"pen/state"
)

// reviewDraft objects to what a draft would undo although its files have not seen it.
func reviewDraft(ctx context.Context, request revision.Request, draft *revision.Draft) {
	r := review.Of(ctx)
	r.SetText(draft.Statements, nil)
	for _, e := range draft.Undone {
		if draft.MustKeep(request, e) {
			r.Object("", undoText(e)+": change that line with penctl edit, or fetch the current text with penctl revisions show "+e.File)
		}
	}
	for _, reason := range draft.Objections {
		r.Object("", reason)
	}
}

// tellOfDraft gives the notices of a draft, which may also explain a fault. After the refusal of a review
// they would only name removals that have not happened.
func tellOfDraft(ctx context.Context, draft *revision.Draft, result error) {
	if _, isRefused := errors.AsType[*review.Refusal](result); isRefused {
		return
	}
	for _, n := range draft.Notices {
		notice.Tell(ctx, n)
	}
}

func undoText(e state.Edit) string {
	return fmt.Sprintf("this undoes a change of %s in %s", e.File, commands.RevisionText(revision.Summary{Number: e.Revision, By: e.By}))
}
