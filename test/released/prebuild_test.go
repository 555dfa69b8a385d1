//go:build linux

package released

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/rig"
)

// make prebuild runs this test first, so that the others find the releases in the cache.
func TestPrebuildReleases(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	rig.EachRelease(t, func(t *testing.T, r rig.Release) {
		bins := []string{r.Bin(t)}
		if r == rig.LastRelease {
			bins = append(bins, r.VariantBin(t, rig.Variant{Edits: early[r]}))
		}
		for _, bin := range bins {
			if got, err := exec.Command(filepath.Join(bin, "pen"), "--version").Output(); err != nil || !strings.Contains(string(got), r.Name()) {
				t.Errorf("--version: got %q, %v, want %s in it", got, err, r.Name())
			}
		}
	})
}
