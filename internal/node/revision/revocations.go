package revision

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pen/internal/base/notice"
	"pen/proxy"
	"pen/state"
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

// lostRevocations warns of a service that admits revoked clients again, because it names no file of
// lists any more, or another one. keepRevocations covers the contents of each file.
func lostRevocations(old, now *state.Service) (warnings []string) {
	if old.TLS.CRLFile == "" || old.TLS.CRLFile == now.TLS.CRLFile || now.TLS.Client == state.ClientCertificateOff {
		return nil
	}
	if now.TLS.CRLFile == "" {
		return []string{fmt.Sprintf("the change leaves service %s without ssl_crl_file: its revoked clients are admitted again", now.Name)}
	}
	was, wasStored := strings.CutPrefix(old.TLS.CRLFile, state.StoredPrefix)
	name, isStored := strings.CutPrefix(now.TLS.CRLFile, state.StoredPrefix)
	if !wasStored || !isStored || old.Files == nil || now.Files == nil {
		return nil
	}
	setback := proxy.CompareCRLs(name, &state.Files{Data: map[string][]byte{name: old.Files.Data[was]}}, now.Files)
	for _, ca := range slices.Concat(setback.Older, setback.Missing) {
		warnings = append(warnings, fmt.Sprintf("%s lacks the revocation list of %q that %s has: service %s may admit revoked clients again", name, ca, was, now.Name))
	}
	return warnings
}
