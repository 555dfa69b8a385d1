package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"time"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/node/review"
	"pen/internal/node/revision"
	"pen/state"
)

var errNeedsSocket = errors.New("a revision can be changed only by root or pen's user, on a Unix socket under Linux")

// maxUpload leaves room for base64 and the names of the files.
const maxUpload = 4 * config.MaxRevisionBytes

// upload carries out apply, replace and edit, for which penctl sends the files.
func (h *Handler) upload(ctx context.Context, r request) error {
	switch {
	case r.input == nil:
		return replyError(r.w, errNeedsSocket)
	case r.arg(0) != "-":
		return replyError(r.w, errors.New("pen does not open the files of a revision: use penctl, which sends them"))
	}
	var want revision.Request
	if err := json.NewDecoder(io.LimitReader(r.input, maxUpload)).Decode(&want.Upload); err != nil {
		return replyError(r.w, fmt.Errorf("receive the files, of at most %d bytes: %w", config.MaxRevisionBytes, err))
	}
	if want.Lineage == "" { // nobody is there to repeat certbot's hook
		ctx = review.Begin(ctx, r.saysAnyway())
	}
	reply, err := h.Revise(ctx, r.name()+", "+r.by, want, r.arg(1) == "check", r.force)
	return r.replyLines(reply, r.withWayOut(err, r.name()+" ..."))
}

func (h *Handler) rollback(ctx context.Context, r request) error {
	if r.input == nil {
		return replyError(r.w, errNeedsSocket)
	}
	if r.namesService() {
		return replyError(r.w, errors.New("a revision has all services: leave out `service "+r.Service+"`, or use edit to change only that one"))
	}
	want, check := revision.Request{Rollback: true}, false
	for i, a := range r.Args {
		switch n, _ := strconv.Atoi(a.Text); {
		case i == 0 && n > 0:
			want.To = n
		case a.Text == "keep":
			want.Keep = true
		case a.Text == "check":
			check = true
		case a.Text == config.Anyway:
			want.Anyway = true
		default:
			return replyError(r.w, fmt.Errorf("%q for rollback, expected %s", a.Text, r.Keyword.Usage()))
		}
	}
	return r.replyLines(h.Revise(ctx, r.Text+", "+r.by, want, check, r.force))
}

// replyLines writes the lines, or else the error.
func (r request) replyLines(lines []string, err error) error {
	if err != nil {
		return replyError(r.w, err)
	}
	for _, line := range lines {
		fmt.Fprintln(r.w, line)
	}
	return nil
}

func (h *Handler) revisions(ctx context.Context, r request) error {
	v := h.State.View()
	switch {
	case r.arg(0) == "drop" && r.input == nil:
		return replyError(r.w, errNeedsSocket)
	case r.arg(0) == "drop" && len(r.Args) > 1:
		return replyError(r.w, errors.New("revisions drop removes all revisions, and takes no argument"))
	case r.arg(0) == "drop":
		return r.replyLines(h.DropRevisions(ctx, "revisions drop, "+r.by, r.force))
	case r.arg(0) != "":
		return h.showRevision(r, v)
	case v.Revision().Number == 0:
		return replyError(r.w, revision.ErrNone)
	}
	for _, one := range h.Revisions.History(v) {
		fmt.Fprintln(r.w, one.Number, one.Time.Time().Format(time.DateTime), one.By)
		if len(one.Changes) > 0 {
			notice.Hint(ctx, "%s", RevisionText(one))
		}
	}
	return nil
}

// showRevision answers `revisions show|files [N] [NAME]`.
func (h *Handler) showRevision(r request, v *state.View) error {
	name := r.arg(2)
	number, err := strconv.Atoi(r.arg(1))
	if err != nil {
		number, name = v.Revision().Number, r.arg(1)
	}
	files, err := h.Revisions.Numbered(v, number)
	if err != nil {
		return replyError(r.w, err)
	}
	if r.arg(0) == "files" {
		return r.replyLines(revision.Names(files), nil)
	}
	text, ok := revision.Shown(files, cmp.Or(name, files.Main))
	if !ok {
		return replyError(r.w, fmt.Errorf("revision %d has no text %q; keys and its other files are never shown", number, name))
	}
	_, err = r.w.Write(text)
	return err
}

// restoreRevision returns the operations that make the current revision of a backup the next one.
func (h *Handler) restoreRevision(ctx context.Context, r request, have, backup *state.View) ([]state.Op, error) {
	switch old := backup.Revision(); {
	case old.Number == 0:
		return nil, nil
	case old.ID == have.Revision().ID:
		return h.restoreRevisionKeys(ctx, r, have, backup), nil
	case r.input == nil:
		return nil, fmt.Errorf("the backup has another revision: %w", errNeedsSocket)
	}
	files, err := h.Revisions.Open(backup)
	if err := cmp.Or(h.Revisable(), err); err != nil {
		return nil, fmt.Errorf("the backup has a revision, but %w", err)
	}
	have = h.Revisions.WithFiles(have)
	files, notices, err := revision.Restored(have.Files(), files)
	for _, n := range notices {
		notice.Tell(ctx, n)
	}
	if err != nil || reflect.DeepEqual(files, have.Files()) {
		return nil, err
	}
	for _, b := range revision.Setbacks(have, backup.WithFiles(files)) {
		notice.Warn(ctx, "%s", b.Text)
	}
	add, err := h.Revisions.Seal(have, files, h.Author("restore, "+r.by))
	return []state.Op{state.IfSeed{Sum: have.SeedSum()}, state.SetSeed{Seed: backup.Seed}, add}, err
}

// restoreRevisionKeys is for a backup of the current revision. If this node cannot read that, the
// backup's copy may be from before a change of the cluster key. Otherwise the settings and clients are
// still worth restoring.
func (h *Handler) restoreRevisionKeys(ctx context.Context, r request, have, backup *state.View) []state.Op {
	_, err := h.Revisions.Open(have)
	if err == nil {
		return nil
	}
	if ops := h.Revisions.KeysOf(backup); len(ops) > 0 {
		if r.input != nil {
			return ops
		}
		err = errNeedsSocket
	}
	notice.Warn(ctx, "the revision's text and files are not restored: %v", err)
	return nil
}
