package state

import (
	"crypto/sha256"
	"errors"
	"fmt"
)

// SeedSum returns the SHA-256 of the seed, or zero if there is none.
func (v *View) SeedSum() (sum [sha256.Size]byte) {
	if len(v.Seed) > 0 {
		sum = sha256.Sum256(v.Seed)
	}
	return sum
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
