package revision

import (
	"maps"
	"slices"

	"pen/internal/base/notice"
	"pen/proxy"
)

// keepRevocations keeps each CA's current revocation list where the draft has an older one, unless the
// request names that file. The lists themselves say which is older, so no history is needed.
func (d *Draft) keepRevocations(r Request) {
	for _, name := range slices.Sorted(maps.Keys(d.Files.Data)) {
		setback := proxy.CompareCRLs(name, d.current, d.Files)
		for _, ca := range setback.Missing {
			d.tell(notice.KindWarning, "%s no longer has a revocation list of %q: its revoked clients are admitted again", name, ca)
		}
		for _, ca := range setback.Older {
			if _, named := r.Files[name]; named && !r.Applies() {
				d.tell(notice.KindWarning, "%s has an older revocation list of %q: clients that were revoked since are admitted again", name, ca)
				continue
			}
			d.Files.Data[name] = setback.Repaired
			d.tell(notice.KindHint, "%s keeps the newer revocation list of %q; to go back on purpose, run penctl replace %[1]s=FILE", name, ca)
		}
	}
}
