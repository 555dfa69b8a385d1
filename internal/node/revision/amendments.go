package revision

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"pen/proxy"
	"pen/state"
)

// edit and replace amend a revision, and the operator's files know nothing of that. A revision
// remembers its amendments itself, since ten renewals would push them out of the history.

// Bounds of what is remembered.
const (
	maxSuperseded = 32 // versions of one certificate: the applied one, and the latest
	maxEdits      = 32 // the latest
	maxEditLines  = 64 // of each
)

func digest(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// recordAmendment gives next the amendments of last, and adds the one that revision r makes.
func recordAmendment(last, next *state.Files, r state.Revision) {
	next.Superseded, next.Edits = map[string][]uint64{}, slices.Clone(last.Edits)
	for _, name := range Names(next) {
		old, had := last.Data[name]
		versions := slices.Clone(last.Superseded[name])
		_, isText := next.Texts[name]
		switch changed := had && !bytes.Equal(old, next.Data[name]); {
		case changed && leafOf(old) != nil && !slices.Contains(sentFiles(last), state.StoredPrefix+name):
			if versions = append(versions, digest(old)); len(versions) > maxSuperseded {
				versions = slices.Delete(versions, 1, 2)
			}
		case changed && proxy.HasCRLs(old): // see keepRevocations; daily lists would displace all edits
		case changed && !hasKey(old), isText && !bytes.Equal(last.Texts[name], next.Texts[name]):
			lines := lineChanges(last, next, name)
			for _, surplus := range slices.Sorted(maps.Keys(lines))[min(len(lines), maxEditLines):] {
				delete(lines, surplus)
			}
			next.Edits = append(next.Edits, state.Edit{Revision: r.Number, By: r.By, File: name, Lines: lines})
		}
		if len(versions) > 0 {
			next.Superseded[name] = versions
		}
	}
	next.Edits = next.Edits[max(0, len(next.Edits)-maxEdits):]
}

// lineChanges returns the Lines of the edit that turns a file of from into that of to. The old version
// as a whole counts as one more removed line. That covers other files than texts, and a new order.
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

// inheritRenewals gives each certificate of next the past that it has in the first of the sources
// with the same contents.
func inheritRenewals(next *state.Files, sources ...*state.Files) {
	next.Superseded = map[string][]uint64{}
	for _, from := range slices.Backward(sources) {
		for name, versions := range from.Superseded {
			if bytes.Equal(from.Data[name], next.Data[name]) {
				next.Superseded[name] = versions
			}
		}
	}
}

// withAmendments returns the files of the revision with that number. If an older program has made it,
// its amendments are reconstructed from the revisions before it.
func (k *Keeper) withAmendments(v *state.View, number int) (*state.Files, error) {
	files, err := k.Numbered(v, number)
	if err != nil || files.Superseded != nil {
		return files, err
	}
	var last *state.Files
	for _, r := range v.Revisions() {
		next := k.peek(r)
		if command, _ := Origin(r.By); last != nil && next != nil && next.Superseded == nil && (command == "edit" || command == "replace") {
			recordAmendment(last, next, r)
		}
		if last = next; r.Number == number && next != nil {
			return next, nil
		}
	}
	return files, nil
}
