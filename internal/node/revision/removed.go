package revision

import (
	"maps"
	"slices"

	"pen/proxy"
	"pen/state"
)

// An outdated copy of a file of users or keys would admit those whom another copy has removed. So each
// revision inherits digests of the removed secrets, in Files.Removed. A secret that no file has any more is
// refused in all files. One that another file still has is refused only in the file that has lost it.

// maxRemoved bounds Files.Removed. The oldest digests leave first.
const maxRemoved = 1000

// credentials has the lines of each file of users or keys in a revision.
type credentials map[string][]proxy.Credential

func (d *Draft) credentials(f *state.Files) credentials {
	all := credentials{}
	for name, line := range d.lineFiles(f) {
		if line.HasCredentials() {
			all[name] = proxy.Credentials(line, f.Data[name])
		}
	}
	return all
}

// secretDigest stands for a secret in a file. With the file "" it stands for the secret in any file.
func secretDigest(file, secret string) uint64 { return digest([]byte(file + "\n" + secret)) }

// digests returns both digests of each secret. Those of locked lines count only with locked.
func (c credentials) digests(locked bool) map[uint64]bool {
	all := map[uint64]bool{}
	for file, lines := range c {
		for _, line := range lines {
			if locked || !line.Locked {
				all[secretDigest(file, line.Secret)] = true
				all[secretDigest("", line.Secret)] = true
			}
		}
	}
	return all
}

// removedAfter returns Files.Removed after a change of the credentials, given its value before. The result
// is not nil.
func removedAfter(removed []uint64, from, to credentials) []uint64 {
	removed = slices.Clone(removed)
	present := to.digests(true)
	for _, file := range slices.Sorted(maps.Keys(from)) {
		if _, staysInUse := to[file]; !staysInUse {
			continue
		}
		for _, line := range from[file] {
			inFile, anywhere := secretDigest(file, line.Secret), secretDigest("", line.Secret)
			switch {
			case line.Secret == "", present[inFile]:
			case present[anywhere]:
				removed = append(removed, inFile)
			default:
				removed = append(removed, anywhere)
			}
		}
	}
	skip := to.digests(false) // what is admitted again, or already in the result
	latest := []uint64{}
	for _, sum := range slices.Backward(removed) {
		if !skip[sum] && len(latest) < maxRemoved {
			skip[sum] = true
			latest = append(latest, sum)
		}
	}
	slices.Reverse(latest)
	return latest
}

// removedSoFar returns Files.Removed of the current revision of v. If that was stored without it, the kept
// revisions show what has been removed since the last one that has it.
func (k *Keeper) removedSoFar(v *state.View, d *Draft) []uint64 {
	if d.current.Removed != nil {
		return d.current.Removed
	}
	var removed []uint64
	var last credentials
	for _, r := range v.Revisions() {
		files := k.peek(r)
		if files == nil {
			continue
		}
		now := d.credentials(files)
		if files.Removed != nil {
			removed = files.Removed
		} else {
			removed = removedAfter(removed, last, now)
		}
		last = now
	}
	return removed
}

// trackSecrets objects to the removed secrets that the draft admits again, unless it goes back on purpose.
// It sets the draft's Files.Removed if the state level allows that.
func (k *Keeper) trackSecrets(v *state.View, d *Draft, goesBack bool) {
	from, to := d.credentials(d.current), d.credentials(d.Files)
	stores := v.Level() >= state.RemovedSecretsLevel
	if !stores && maps.EqualFunc(from, to, slices.Equal) {
		return
	}
	removed := k.removedSoFar(v, d)
	for _, file := range slices.Sorted(maps.Keys(to)) {
		if users := returningUsers(removed, file, from[file], to[file]); len(users) > 0 && !goesBack {
			d.object("%s brings back the removed %s of %s: update your copy, or choose a new %[2]s; rollback undoes a removal by mistake",
				file, secretWord(d.lineFiles(d.Files)[file]), someEntries(users))
		}
	}
	if stores {
		d.Files.Removed = removedAfter(removed, from, to)
	}
}

// returningUsers returns the sorted names of those whom the next version of a file admits with a removed
// secret. A lock may have taken the place of a user's secret, and to lift it is no return.
func returningUsers(removed []uint64, file string, current, next []proxy.Credential) (names []string) {
	lockedInPlace := map[string]bool{}
	for _, line := range current {
		if line.Locked && line.Secret == "" {
			lockedInPlace[line.Name] = true
		}
	}
	for _, line := range next {
		isRemoved := slices.Contains(removed, secretDigest(file, line.Secret)) || slices.Contains(removed, secretDigest("", line.Secret))
		if isRemoved && !line.Locked && !lockedInPlace[line.Name] {
			names = append(names, line.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
