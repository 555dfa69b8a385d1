package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

// SeedSum returns the SHA-256 of the seed and the current revision's ID, or zero if there is no seed.
func (v *View) SeedSum() (sum [sha256.Size]byte) {
	if len(v.Seed) > 0 {
		sum = sha256.Sum256(append(slices.Clip(v.Seed), v.Revision().ID...))
	}
	return sum
}

// SeedSettings returns the settings that the files gave when they were last read.
func (v *View) SeedSettings() (*View, error) {
	m := New()
	if len(v.Seed) > 0 {
		if res := m.ApplyBytes(v.Seed); res.Err != nil {
			return nil, fmt.Errorf("settings that were read last: %w", res.Err)
		}
	}
	return m.View(), nil
}

func (d *viewDraft) checkSeed(i IfSeed) error {
	if i.Sum != d.view.SeedSum() {
		return errors.New("another file was read meanwhile")
	}
	return nil
}

func (d *viewDraft) setSeed(s SetSeed) error {
	if len(s.Seed) > MaxCommand {
		return fmt.Errorf("%d bytes exceed the limit of %d", len(s.Seed), MaxCommand)
	}
	d.view.Seed = append([]byte(nil), s.Seed...)
	d.changed = true
	return nil
}
