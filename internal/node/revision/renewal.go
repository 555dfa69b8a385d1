package revision

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/config"
	"pen/proxy"
)

// Certificates have a second source beside the operator's files: their renewals by replace.

// warnOfMovedCopies names the superseded files that an apply brings under another name.
func (d *Draft) warnOfMovedCopies() {
	renewedAs := map[uint64]string{}
	for name := range d.current.Superseded {
		for _, sum := range outdated(d.current, name) {
			renewedAs[sum] = name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.source.supplied)) {
		local := d.source.supplied[name]
		if now, _ := contents(d.current, name); len(local) == 0 || bytes.Equal(local, now) || d.isOutdated(name) {
			continue
		}
		if other := renewedAs[digest(local)]; other != "" && !isOnlyKey(local) && !proxy.HasCRLs(local) {
			d.tell(notice.KindWarning, "%s is an outdated copy of %s, which has been renewed since: renew it too, with penctl replace", name, other)
		}
	}
}

// keepCertificates lets an apply use the current revision's certificates and keys where the local
// ones are absent. A certificate that is kept has its key with it.
func (d *Draft) keepCertificates(pairs []pair, absent []string) {
	supplied, kept := d.source.supplied, d.source.base.Data
	keep := func(name string) { d.keep(d.current, name) }
	for _, p := range pairs {
		if slices.Contains(absent, p.file) || slices.Contains(absent, path.Dir(p.file)) {
			keep(p.file)
			keep(p.file + ".ocsp")
		}
		lacksKey := supplied[p.file] != nil && supplied[p.key] == nil && keyBeside(supplied, p.file) == ""
		if kept[p.file] != nil || lacksKey || slices.Contains(absent, p.key) {
			keep(p.key)
		}
	}
}

// tellOfAbsentFiles names the files of an apply that its requester has not sent.
func (d *Draft) tellOfAbsentFiles(sent map[string][]byte) {
	taken := slices.DeleteFunc(Names(d.Files), func(name string) bool { _, ok := sent[name]; return ok })
	if len(taken) > 0 {
		d.tell(notice.KindHint, "not found here, and taken from the current revision: %s", strings.Join(taken, ", "))
	}
}

// placeLineage supplies the certificate and key from one of certbot's directories under the names of
// the revision's files that they renew.
func (d *Draft) placeLineage(pairs []pair, dir string) error {
	file := path.Join(dir, config.LineageCertificate)
	chain, key := d.source.supplied[file], d.source.supplied[path.Join(dir, config.LineageKey)]
	offered := pair{file: file, leaf: leafOf(chain)}
	if offered.leaf == nil {
		return fmt.Errorf("%s has no certificate: nothing was changed", file)
	}
	clear(d.source.supplied)
	for _, p := range renewedBy(offered, pairs) {
		d.source.supplied[p.file], d.source.supplied[p.key] = chain, key
		if p.file == p.key {
			d.source.supplied[p.file] = slices.Concat(chain, key)
		}
	}
	names := proxy.HostNames(offered.leaf)
	similar := slices.IndexFunc(pairs, func(p pair) bool { return shareAName(proxy.HostNames(p.leaf), names) })
	switch {
	case len(d.source.supplied) > 0:
	case similar >= 0:
		d.tell(notice.KindWarning, "%s is not installed: it is for %s, and %s is for %s; if it is the successor of that, apply it once",
			file, offered.identity(), pairs[similar].file, pairs[similar].identity())
	default:
		d.tell(notice.KindHint, "pen uses no certificate for %s", textfmt.And(names))
	}
	return nil
}

// renewedBy returns the certificate that was read from the same path, and its copies. A site may have
// others for the same names, with another type of key or from a CA for tests.
func renewedBy(offered pair, pairs []pair) (renewed []pair) {
	live := path.Dir(path.Dir(offered.file))
	for _, p := range pairs {
		otherLineage := path.Dir(path.Dir(p.file)) == live && path.Dir(p.file) != path.Dir(offered.file)
		if p.file == offered.file || (!otherLineage && p.identity() == offered.identity()) {
			renewed = append(renewed, p)
		}
	}
	return renewed
}

// identity describes what a renewal keeps. A CA changes its intermediates, but not their organization.
func (p pair) identity() string {
	return fmt.Sprintf("%s (%v key, issued by %q)", textfmt.And(proxy.HostNames(p.leaf)), p.leaf.PublicKeyAlgorithm, strings.Join(p.leaf.Issuer.Organization, ", "))
}

// checkSameSites refuses a server certificate that shares no name with the one that it replaces.
func (d *Draft) checkSameSites(pairs []pair) error {
	for _, p := range pairs {
		leaf, old := leafOf(d.source.supplied[p.file]), proxy.HostNames(p.leaf)
		if leaf != nil && len(old) > 0 && !shareAName(old, proxy.HostNames(leaf)) {
			return fmt.Errorf("%s is for %s, but the new certificate is for %s: nothing was changed; to change the names on purpose, use penctl apply",
				p.file, textfmt.And(old), cmp.Or(textfmt.And(proxy.HostNames(leaf)), "no host"))
		}
	}
	return nil
}
