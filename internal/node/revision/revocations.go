package revision

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/proxy"
	"pen/state"
)

// A revocation is a fact about a CA. Each revision inherits the newest lists in Files.CRLs, also while no
// file or service has them, and the proxy enforces them. Only a request that names a file goes back.

// maxCRLBytes bounds the lists in Files.CRLs, with their signers.
const maxCRLBytes = config.MaxRevisionBytes

// keepRevocations sets the CRLs of the draft. named are the files that may go back.
func (d *Draft) keepRevocations(named map[string][]byte) error {
	read, kept := proxy.CRLReader(d.Files), state.CRLs{}
	addNewer(kept, d.current.CRLs)
	addNewer(kept, d.Files.CRLs) // of a backup
	for _, file := range d.ownCRLFiles {
		addNewer(kept, read(file))
	}
	inFiles := map[string]state.CRLs{}
	for name, file := range d.Files.Data {
		if lists := read(file); len(lists) > 0 {
			inFiles[name] = lists
		}
	}
	names := slices.Sorted(maps.Keys(inFiles))
	for _, name := range names {
		if _, ok := named[name]; ok {
			forget(kept, read(d.current.Data[name]), inFiles[name])
		}
	}
	for _, name := range names {
		addNewer(kept, inFiles[name])
	}
	d.Files.CRLs = kept
	for _, name := range names {
		if _, ok := named[name]; ok {
			d.tellOfSetbacks(name, read(d.current.Data[name]), inFiles[name])
		} else if !bytes.Equal(d.current.Data[name], d.Files.Data[name]) {
			d.updateLists(name, read(d.current.Data[name]), inFiles[name])
		}
	}
	size, largest := measure(kept)
	if before, _ := measure(d.current.CRLs); size > max(before, maxCRLBytes) { // an older program had no bound
		return fmt.Errorf("the revocation lists of present and former CAs would have %d bytes, and the limit is %d: nothing was changed; "+
			"the largest is of %q, and penctl help ssl_crl_file says how to drop one", size, maxCRLBytes, proxy.VersionOfCRL(largest).CA)
	}
	return nil
}

// ownCRLFiles returns the contents of the files on this machine that v's services enforce.
func ownCRLFiles(v *state.View) (all [][]byte) {
	for _, s := range v.Services {
		if s.TLS.CRLFile != "" {
			file, _ := proxy.ReadFile(nil, s.TLS.CRLFile, maxOwnCRLFile) // an unreadable one has no lists
			all = append(all, file)
		}
	}
	return all
}

// isOlder compares two lists of one series. The zero CRL is the oldest.
func isOlder(a, b state.CRL) bool { return proxy.OutdatesCRL(b, a) }

// suffices reports whether a, of the same series as b, lifts no revocation of b that should stay.
func suffices(a, b state.CRL) bool { return proxy.CRLSuffices(a, b) }

func addNewer(kept, from state.CRLs) {
	for id, crl := range from {
		kept[id] = proxy.MergeCRLs(kept[id], crl)
	}
}

// seriesIn returns the sorted keys of both.
func seriesIn(a, b state.CRLs) []string {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(ids)
	return slices.Compact(ids)
}

func forget(kept, had, has state.CRLs) {
	for _, id := range seriesIn(had, has) {
		delete(kept, id)
	}
}

// tellOfSetbacks warns where a named file goes back, given the lists that it had and has.
func (d *Draft) tellOfSetbacks(name string, had, has state.CRLs) {
	for _, id := range seriesIn(had, has) {
		before, after := d.current.CRLs[id], d.Files.CRLs[id]
		if !isOlder(has[id], before) && suffices(has[id], before) {
			continue
		}
		switch ca := proxy.VersionOfCRL(before).CA; {
		case !isOlder(after, before) && suffices(after, before):
			d.tell(notice.KindWarning, "%s lacks the newest revocation list of %q, which stays in force because another file has it", name, ca)
		case after.Lists == nil:
			d.tell(notice.KindWarning, "%s no longer has a revocation list of %q: its revoked clients are admitted again", name, ca)
		case !isOlder(after, before):
			d.tell(notice.KindWarning, "%s lacks revocations that an earlier list of %q had: those clients are admitted again", name, ca)
			d.setBack = name
		default:
			d.tell(notice.KindWarning, "%s has an older revocation list of %q: clients that were revoked since are admitted again", name, ca)
			d.setBack = name
		}
	}
}

// updateLists puts the newer lists into a file that would go back. An old list may have a
// certificate on hold that has been released since.
func (d *Draft) updateLists(name string, had, has state.CRLs) {
	newer := maps.Clone(d.Files.CRLs)
	maps.Copy(newer, had) // two files may have lists of one key that revoke different clients
	file, current := d.Files.Data[name], d.current.Data[name]
	for _, id := range seriesIn(had, has) {
		if kept := d.Files.CRLs[id]; !isOlder(has[id], newer[id]) {
			if !isOlder(has[id], kept) && !suffices(has[id], kept) {
				d.tell(notice.KindWarning, "%s lacks revocations of another list of %q, and no number shows which is newer: both stay in force; "+
					"to use only yours, run penctl replace %[1]s=FILE", name, proxy.VersionOfCRL(kept).CA)
			}
			continue
		}
		ca := proxy.VersionOfCRL(newer[id]).CA
		if has[id].Lists == nil {
			d.tell(notice.KindWarning, "%s no longer has a revocation list of %q: the last one stays in force", name, ca)
			continue
		}
		file = proxy.SwapCRL(file, has[id], newer[id])
		d.tell(notice.KindHint, "%s keeps the newer revocation list of %q; to go back on purpose, run penctl replace %[1]s=FILE", name, ca)
	}
	if bytes.Equal(file, proxy.SwapCRL(current, state.CRL{}, state.CRL{})) { // only the form would change
		file = current
	}
	d.Files.Data[name] = file
}

func measure(kept state.CRLs) (size int, largest state.CRL) {
	for _, crl := range kept {
		size += len(crl.Signer) + len(crl.Lists)
		if len(crl.Lists) > len(largest.Lists) {
			largest = crl
		}
	}
	return size, largest
}

// lostRevocations warns of a service that no longer checks any list.
func lostRevocations(old, now *state.Service) []string {
	if old.TLS.CRLFile == "" || now.TLS.CRLFile != "" || now.TLS.Client == state.ClientCertificateOff {
		return nil
	}
	return []string{fmt.Sprintf("the change leaves service %s without ssl_crl_file: its revoked clients are admitted again", now.Name)}
}

// maxOwnCRLFile is the proxy's bound on an ssl_crl_file outside a revision.
const maxOwnCRLFile = 32 << 20

// CheckOwnRevocations refuses to go from the revision of now, which must have its files, to settings whose
// revocation lists on this machine are older.
func CheckOwnRevocations(now, own *state.View) error {
	stored := now.Files()
	if stored == nil {
		return nil
	}
	read := proxy.CRLReader(stored)
	listsOf := func(s *state.Service) state.CRLs {
		if s == nil || s.TLS.CRLFile == "" {
			return nil
		}
		file, _ := proxy.ReadFile(stored, s.TLS.CRLFile, maxOwnCRLFile) // an unreadable one has no lists
		return read(file)
	}
	for _, s := range own.Services {
		if s.TLS.CRLFile == "" {
			continue // see lostRevocations
		}
		has := listsOf(s)
		for _, id := range seriesIn(listsOf(now.Service(s.Name)), has) {
			if kept := stored.CRLs[id]; isOlder(has[id], kept) || !suffices(has[id], kept) {
				return fmt.Errorf("%s lacks the newest revocation list of %q, so revoked clients would be admitted again: nothing was changed; "+
					"update it on every node, or first go back on purpose with penctl replace", s.TLS.CRLFile, proxy.VersionOfCRL(kept).CA)
			}
		}
	}
	return nil
}
