package revision

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"pen/proxy"
	"pen/state"
)

// withoutCopiedLists returns files as they are stored: a kept list that a file has too refers to that file.
// A long list would otherwise count twice towards the bound on forced changes.
func withoutCopiedLists(files *state.Files) *state.Files {
	if len(files.CRLs) == 0 {
		return files
	}
	stored, read := *files, proxy.CRLReader(files)
	stored.CRLs = maps.Clone(files.CRLs)
	for _, name := range slices.Sorted(maps.Keys(files.Data)) {
		for id, crl := range read(files.Data[name]) {
			if kept := stored.CRLs[id]; bytes.Equal(kept.Lists, crl.Lists) {
				stored.CRLs[id] = state.CRL{File: name}
			}
		}
	}
	return &stored
}

// restoreCopiedLists undoes withoutCopiedLists.
func restoreCopiedLists(files *state.Files) {
	read := proxy.CRLReader(files)
	for id, stored := range files.CRLs {
		if stored.File != "" {
			files.CRLs[id] = read(files.Data[stored.File])[id]
		}
	}
}

// Salvage returns the operations that give the settings of v the newer revocation lists of a command
// that has lost to another revision; none if it has no such list.
func (k *Keeper) Salvage(v *state.View, lost state.Command) ([]state.Op, error) {
	for _, o := range lost.Ops {
		add, ok := o.(state.AddRevision)
		if !ok || len(v.Revisions()) == 0 {
			continue
		}
		var files *state.Files
		current, err := k.Open(v)
		if err := errors.Join(err, k.decrypt(add.Revision, &files)); err != nil {
			return nil, err
		}
		next := *current
		next.CRLs = state.CRLs{}
		addNewer(next.CRLs, current.CRLs)
		addNewer(next.CRLs, files.CRLs)
		if maps.EqualFunc(current.CRLs, next.CRLs, func(a, b state.CRL) bool { return bytes.Equal(a.Lists, b.Lists) }) {
			break
		}
		add, err = k.Seal(v, &next, add.Revision.By)
		add.Renewal = true
		return []state.Op{state.IfSeed{Sum: v.SeedSum()}, add}, err
	}
	return nil, nil
}
