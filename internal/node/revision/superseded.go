package revision

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"

	"pen/internal/base/notice"
	"pen/proxy"
	"pen/state"
)

// The copy that was last applied never undoes a `replace`, whatever kind of file it is.
// Files.Superseded has the versions that an `apply` recognizes. The first is the version from the last
// `apply` that added a revision.

// noFile is the superseded version of a file that an amendment has added.
const noFile = 0

// contents returns a text or another file.
func contents(f *state.Files, name string) ([]byte, bool) {
	if text, ok := f.Texts[name]; ok {
		return text, true
	}
	b, ok := f.Data[name]
	return b, ok
}

func hasFile(f *state.Files, name string) bool {
	_, ok := contents(f, name)
	return ok
}

// withVersion appends to a copy of versions. At the bound the first stays, which is the local file's.
func withVersion(versions []uint64, sum uint64) []uint64 {
	if slices.Contains(versions, sum) {
		return versions
	}
	if versions = append(slices.Clip(versions), sum); len(versions) > maxSuperseded {
		return slices.Delete(versions, 1, 2)
	}
	return versions
}

// outdated returns the superseded versions of a file, but for the one that f has.
func outdated(f *state.Files, name string) []uint64 {
	versions := slices.Clone(f.Superseded[name])
	if b, ok := contents(f, name); ok && len(versions) > 0 {
		sum := digest(b)
		return slices.DeleteFunc(versions, func(v uint64) bool { return v == sum })
	}
	return versions
}

// retiredVersions returns the outdated versions of the files that next lacks, since their service may
// return. It keeps at most maxRetired files, and prefers the files that last still contained.
func retiredVersions(last, next *state.Files) map[string][]uint64 {
	all := map[string][]uint64{}
	for _, name := range append(Names(last), slices.Sorted(maps.Keys(last.Superseded))...) {
		if len(last.Superseded[name]) > 0 && !hasFile(next, name) && len(all) < maxRetired {
			all[name] = outdated(last, name)
		}
	}
	return all
}

// inheritSuperseded gives each file of next the past that it has with the same contents in last, or else
// in other.
func inheritSuperseded(next, last, other *state.Files) {
	next.Superseded = retiredVersions(last, next)
	for _, from := range []*state.Files{other, last} {
		for name, versions := range from.Superseded {
			was, had := contents(from, name)
			if now, ok := contents(next, name); ok && had && bytes.Equal(was, now) {
				next.Superseded[name] = versions
			}
		}
	}
}

// pinLocalVersions puts the versions that an apply has sent first, where no number of renewals displaces them.
func pinLocalVersions(next *state.Files, sent map[string][]byte) {
	for name, versions := range next.Superseded {
		if b, ok := sent[name]; ok {
			next.Superseded[name] = []uint64{digest(b)}
			for _, sum := range versions {
				next.Superseded[name] = withVersion(next.Superseded[name], sum)
			}
		}
	}
}

// keepReplaced lets an apply use the cluster's files where the local ones are superseded.
func (k *Keeper) keepReplaced(v *state.View, d *Draft) error {
	for _, name := range slices.Sorted(maps.Keys(d.current.Superseded)) {
		local := d.source.supplied[name]
		if !d.isOutdated(name) || d.isKeyOfNewCertificate(local) {
			continue
		}
		wasApplied := digest(local) == d.current.Superseded[name][0]
		switch from := k.lastWith(v, d.current, name); {
		case proxy.HasCRLs(local) && (from == nil || !wasApplied):
			// Its age decides, see keepRevocations: a changed file may correct a replace that went back.
		case from == nil:
			return fmt.Errorf("%s is older than what penctl replace had installed, and no revision has that any more: nothing was changed; "+
				"update your copy, or add an empty line to use it anyway", name)
		case d.editable.has(from, name):
			d.chooseEditable(from, name)
		default:
			if err := d.checkKeptUsers(name, local, from); err != nil {
				return err
			}
			d.keep(from, name)
			d.tellOfKept(name, local)
		}
	}
	if len(d.source.base.Texts) > 0 { // these may name files that the local texts do not
		for name, versions := range d.current.Superseded {
			if _, sent := d.source.supplied[name]; !sent && slices.Contains(versions, noFile) {
				d.keep(d.current, name)
			}
		}
	}
	return nil
}

// isOutdated reports whether the request supplies a superseded version of a file.
func (d *Draft) isOutdated(name string) bool {
	local, sent := d.source.supplied[name]
	return sent && slices.Contains(outdated(d.current, name), digest(local))
}

// isKeyOfNewCertificate reports whether a file is the key of a certificate that the request brings.
func (d *Draft) isKeyOfNewCertificate(file []byte) bool {
	if !isOnlyKey(file) {
		return false
	}
	for name, b := range d.source.supplied {
		if !bytes.Equal(b, d.current.Data[name]) && !d.isOutdated(name) {
			if _, err := tls.X509KeyPair(b, file); err == nil {
				return true
			}
		}
	}
	return false
}

func isOnlyKey(file []byte) bool { return hasKey(file) && leafOf(file) == nil }

// lastWith returns a revision with the latest version of a replaced file, or nil if none is kept.
func (k *Keeper) lastWith(v *state.View, current *state.Files, name string) *state.Files {
	if hasFile(current, name) {
		return current
	}
	for i, r := range slices.Backward(v.Revisions()) {
		if files := k.peek(r); files != nil && hasFile(files, name) {
			k.complete(v.Revisions()[:i+1], files)
			if slices.Equal(outdated(files, name), current.Superseded[name]) {
				return files
			}
		}
	}
	return nil
}

// keep makes an apply take a file from a revision, if that has it. The file does not count as supplied,
// so it cannot get another use.
func (d *Draft) keep(from *state.Files, name string) {
	if !hasFile(from, name) {
		return
	}
	base := d.source.base
	delete(d.source.supplied, name)
	if text, ok := from.Texts[name]; ok {
		base.Texts[name] = text
	}
	if b, ok := from.Data[name]; ok {
		base.Data[name] = b
	}
	if versions := from.Superseded[name]; versions != nil {
		base.Superseded[name] = versions
	}
	if slices.Contains(from.Pages, state.StoredPrefix+name) {
		base.Pages = append(base.Pages, state.StoredPrefix+name)
	}
	for _, use := range from.Passwords {
		if use.File == state.StoredPrefix+name {
			base.Passwords = append(base.Passwords, use)
		}
	}
}

func (d *Draft) tellOfKept(name string, local []byte) {
	switch {
	case isOnlyKey(local): // its certificate has the hint
	case proxy.HasCRLs(local):
		d.tell(notice.KindHint, "%s keeps the newer revocation list that replace has installed, and your copy is ignored; "+
			"to install that on purpose, run penctl replace %[1]s=FILE", name)
	default:
		d.tell(notice.KindHint, "%s has been renewed in the cluster, and that version stays; penctl replace would install your copy", name)
	}
}
