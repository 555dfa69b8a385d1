package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/config"
)

// cutAnyway returns the arguments of apply, replace or edit without their last word `anyway`, and whether
// they had it.
func cutAnyway(args []string) (rest []string, found bool, err error) {
	switch i := slices.Index(args, config.Anyway); i {
	case -1:
		return args, false, nil
	case len(args) - 1:
		return args[:i], true, nil
	}
	return nil, false, errors.New("anyway must be the last word; a file of that name is ./anyway")
}

// isReviewed reports whether pen may refuse the command until it ends with `anyway`.
func (r *request) isReviewed() bool {
	line := strings.TrimPrefix(strings.Join(r.words, " "), "cluster force ")
	verb := command([]string{line})
	return verb == "reload" || slices.Contains(uploadVerbs, verb)
}

// Ask is control.Client.Ask. If the reply names a command with `anyway`, Ask puts the one that was typed
// in its place: pen knows neither the names of the files nor how penctl was told to reach it.
func (r *request) Ask(ctx context.Context, words ...string) ([]byte, error) {
	reply, err := r.Client.Ask(ctx, words...)
	r.mayBeApplied = control.MayBeApplied(reply)
	reasons, _, found := bytes.CutLast(reply, []byte("\n"+control.WayOut))
	r.overridable = found && control.Refused(reply)
	if !r.overridable {
		return reply, err
	}
	if r.asks {
		return append(reasons, '\n'), err
	}
	again := shellLine(slices.Concat([]string{"penctl"}, r.typed, []string{config.Anyway}))
	return append(reasons, "\n"+control.WayOut+again+"\n"...), err
}

// printWhole is printText for a reply that Ask has to see.
func (r *request) printWhole(ctx context.Context, w io.Writer) (ok bool, err error) {
	reply, err := r.Ask(ctx, r.words...)
	_, writeErr := w.Write(reply)
	return !control.Refused(reply), errors.Join(err, writeErr)
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// shellLine returns a line that a shell splits into these words.
func shellLine(words []string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
