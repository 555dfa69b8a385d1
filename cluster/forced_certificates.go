package cluster

import (
	"slices"

	"pen/state"
)

// mergeCertificates returns one operation for each name: its last record, in place of the version
// that its first operation replaced.
func mergeCertificates(earlier, later []state.Op) []state.Op {
	all := slices.Clone(earlier)
	for _, o := range later {
		next := o.(state.PutCertificate)
		i := slices.IndexFunc(all, func(o state.Op) bool { return o.(state.PutCertificate).Name == next.Name })
		if i < 0 {
			all = append(all, next)
			continue
		}
		// A stale operation did nothing to this node's view, and must not gain an effect here.
		if before := all[i].(state.PutCertificate); next.Was == before.Version || next.Issued > before.Issued {
			next.Was = before.Was
			all[i] = next
		}
	}
	return all
}
