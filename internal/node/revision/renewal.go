package revision

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/config"
)

// Certificates have a second source beside the operator's files: their renewals by replace.

// keepCertificates lets an apply use the current revision's certificates and keys where the local
// ones are outdated or absent. They do not count as supplied, so they cannot get another use.
func (d *Draft) keepCertificates(pairs []pair, absent []string) {
	supplied, kept := d.source.supplied, map[string][]byte{}
	d.source.base.Data = kept
	keep := func(name string) {
		if b, ok := d.current.Data[name]; ok {
			kept[name] = b
			delete(supplied, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(supplied)) {
		if sum := digest(supplied[name]); sum != digest(d.current.Data[name]) && slices.Contains(d.current.Superseded[name], sum) {
			keep(name)
			d.tell(notice.KindHint, "%s has been renewed in the cluster, and that version stays; penctl replace would install your copy", name)
		}
	}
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

// placeLineage gives the files of one of certbot's directories the names of those that they renew.
func (d *Draft) placeLineage(pairs []pair, dir string) error {
	file := path.Join(dir, config.LineageCertificate)
	chain, key := d.source.supplied[file], d.source.supplied[path.Join(dir, config.LineageKey)]
	offered := pair{file: file, leaf: leafOf(chain)}
	if offered.leaf == nil {
		return fmt.Errorf("%s has no certificate: nothing was changed", file)
	}
	clear(d.source.supplied)
	for _, p := range renewedBy(offered, pairs) {
		if d.source.supplied[p.file], d.source.supplied[p.key] = chain, key; p.file == p.key {
			d.source.supplied[p.file] = slices.Concat(chain, key)
		}
	}
	names := hostNames(offered.leaf)
	similar := slices.IndexFunc(pairs, func(p pair) bool { return shareAName(hostNames(p.leaf), names) })
	switch {
	case len(d.source.supplied) > 0:
	case similar >= 0:
		d.tell(notice.KindWarning, "%s is not installed: it is for %s, and %s is for %s; if it is the successor of that, apply it once",
			file, textfmt.And(names), pairs[similar].file, textfmt.And(hostNames(pairs[similar].leaf)))
	default:
		d.tell(notice.KindHint, "pen uses no certificate for %s", textfmt.And(names))
	}
	return nil
}

// renewedBy returns the certificate that was read from the same path, and the copies for exactly the
// same names. A site may have several of those, so it prefers the same type of key and the same CA.
func renewedBy(offered pair, pairs []pair) []pair {
	only := func(all []pair, fits func(pair) bool) []pair {
		return slices.DeleteFunc(slices.Clone(all), func(p pair) bool { return !fits(p) })
	}
	live := path.Dir(path.Dir(offered.file))
	copies := only(pairs, func(p pair) bool {
		otherLineage := path.Dir(path.Dir(p.file)) == live && path.Dir(p.file) != path.Dir(offered.file)
		return !otherLineage && slices.Equal(hostNames(p.leaf), hostNames(offered.leaf))
	})
	for _, alike := range []func(pair) bool{
		func(p pair) bool { return p.leaf.PublicKeyAlgorithm == offered.leaf.PublicKeyAlgorithm },
		func(p pair) bool { return slices.Equal(p.leaf.Issuer.Organization, offered.leaf.Issuer.Organization) },
	} {
		if better := only(copies, alike); len(better) > 0 {
			copies = better
		}
	}
	return append(copies, only(pairs, func(p pair) bool { return p.file == offered.file })...)
}

// checkSameSites refuses a server certificate that shares no name with the one that it replaces.
func (d *Draft) checkSameSites(pairs []pair) error {
	for _, p := range pairs {
		leaf, old := leafOf(d.source.supplied[p.file]), hostNames(p.leaf)
		if leaf != nil && len(old) > 0 && !shareAName(old, hostNames(leaf)) {
			return fmt.Errorf("%s is for %s, but the new certificate is for %s: nothing was changed; to change the names on purpose, use penctl apply",
				p.file, textfmt.And(old), cmp.Or(textfmt.And(hostNames(leaf)), "no host"))
		}
	}
	return nil
}
