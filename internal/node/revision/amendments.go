package revision

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"pen/state"
)

// edit and replace amend a revision, and the operator's files know nothing of that. A revision
// remembers its amendments itself, since ten renewals would push them out of the history.

// Bounds of what is remembered.
const (
	maxSuperseded = 32  // versions of one file: the applied one, and the latest
	maxRetired    = 100 // replaced files that the text no longer names
	maxEdits      = 32  // see latestEdits
	maxEditLines  = 64  // changed lines of each edit
)

func digest(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// recordAmendment gives next the amendments of last, and adds the one that revision r makes.
func recordAmendment(last, next *state.Files, r state.Revision, byReplace bool) {
	next.Superseded, next.Edits = retiredVersions(last, next), slices.Clone(last.Edits)
	for _, name := range Names(next) {
		old, had := contents(last, name)
		now, _ := contents(next, name)
		_, isText := next.Texts[name]
		versions, changed := last.Superseded[name], !bytes.Equal(old, now)
		if !had {
			versions = withVersion(versions, noFile)
		} else if changed && (byReplace || !isText) {
			for _, e := range last.Edits {
				if e.File == name && e.Was != noFile {
					versions = withVersion(versions, e.Was)
				}
			}
			versions = withVersion(versions, digest(old))
		}
		if len(versions) > 0 {
			next.Superseded[name] = versions
		}
		if changed && isText {
			lines := lineChanges(last, next, name)
			for _, surplus := range slices.Sorted(maps.Keys(lines))[min(len(lines), maxEditLines):] {
				delete(lines, surplus)
			}
			next.Edits = append(next.Edits, state.Edit{
				Revision: r.Number,
				By:       r.By,
				File:     name,
				Was:      digest(old),
				Lines:    lines,
			})
		}
	}
	next.Edits = latestEdits(next.Edits)
}

// latestEdits returns at most maxEdits of the amendments. Those of `replace` go first, except for the newest, or
// a block list from cron would push out every edit.
func latestEdits(all []state.Edit) []state.Edit {
	for len(all) > maxEdits {
		oldest := max(0, slices.IndexFunc(all[:len(all)-1], func(e state.Edit) bool { return !isByEdit(e) }))
		all = slices.Delete(all, oldest, oldest+1)
	}
	return all
}

func isByEdit(e state.Edit) bool {
	command, _ := Origin(e.By)
	return command == "edit"
}

// lineChanges returns the Lines of the edit that turns the file name in from into its version in to:
// for each line's digest, how many copies were added (positive) or removed (negative). The old version
// as a whole counts as one more removed line, so that an edit that only reorders lines shows too.
func lineChanges(from, to *state.Files, name string) map[uint64]int {
	count := map[uint64]int{wholeDigest(from, name): -1}
	for sign, text := range map[int][]byte{-1: from.Texts[name], +1: to.Texts[name]} {
		for line := range bytes.Lines(text) {
			if words := bytes.Fields(line); len(words) > 0 {
				count[digest(bytes.Join(words, []byte(" ")))] += sign
			}
		}
	}
	maps.DeleteFunc(count, func(_ uint64, n int) bool { return n == 0 })
	return count
}

func wholeDigest(f *state.Files, name string) uint64 {
	return digest(slices.Concat([]byte("\n"), f.Texts[name], f.Data[name])) // no line begins like that
}

// undoneEdits returns the edits of last that next takes back, at least in part.
func undoneEdits(last, next *state.Files) (undone []state.Edit) {
	if _, stays := next.Texts[last.Main]; !stays { // the main text may be applied under any name
		next = &state.Files{Texts: maps.Clone(next.Texts), Data: next.Data, Main: next.Main}
		next.Texts[last.Main] = next.Texts[next.Main]
	}
	for _, e := range last.Edits {
		now := lineChanges(last, next, e.File)
		now[wholeDigest(next, e.File)]++
		for line, n := range e.Lines {
			if n*now[line] < 0 {
				undone = append(undone, e)
				break
			}
		}
	}
	return undone
}

// MustKeep reports whether undoing an edit is a reason to refuse the request for the draft. Cron replaces block
// lists, so a `replace` is not protected, and may undo an edit of any text but the main one.
func (d *Draft) MustKeep(r Request, e state.Edit) bool {
	return isByEdit(e) && (r.Applies() || e.File == d.Files.Main)
}

// complete gives the files of the last of these revisions what an older program has not recorded, as
// far as the earlier ones show it.
func (k *Keeper) complete(history []state.Revision, files *state.Files) {
	if files.CRLs != nil {
		return
	}
	r, earlier := history[len(history)-1], history[:len(history)-1]
	last := &state.Files{}
	if len(earlier) > 0 {
		if found := k.peek(earlier[len(earlier)-1]); found != nil {
			k.complete(earlier, found)
			last = found
		}
	}
	recorded, named := *files, map[string][]byte{}
	if command, _ := Origin(r.By); last.Main != "" && (command == "edit" || command == "replace") {
		recordAmendment(last, files, r, command == "replace")
		maps.Copy(named, files.Data)
		maps.DeleteFunc(named, func(name string, b []byte) bool { return bytes.Equal(b, last.Data[name]) })
	} else {
		inheritSuperseded(files, last, &recorded)
	}
	recorded.Data = maps.Clone(files.Data)                               // all nodes must have the same files
	_ = (&Draft{Files: &recorded, current: last}).keepRevocations(named) // the bound is for new revisions
	files.CRLs = recorded.CRLs
}
