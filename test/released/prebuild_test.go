//go:build linux

package released

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// make prebuild runs this test first, so that the others find the last release in the cache.
func TestPrebuildLastRelease(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	for name, edits := range map[string][]rig.Edit{"as released": nil, "with early snapshots": earlySnapshots} {
		t.Run(name, func(t *testing.T) {
			got, err := exec.Command(filepath.Join(rig.LastRelease.Bin(t, edits...), "pen"), "--version").Output()
			if want := rig.LastRelease.Name(); err != nil || !strings.Contains(string(got), want) {
				t.Errorf("--version: got %q, %v, want %s in it", got, err, want)
			}
		})
	}
}
