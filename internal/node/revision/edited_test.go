package revision

import (
	"testing"

	"pen/state"
)

// After the backup, a replace may have installed any version, and an apply found no difference.
func TestNoVersionOfARestoredFileCountsAsAnEdit(t *testing.T) {
	backup := &state.Files{Earlier: map[string][]uint64{"f": {1}}}
	if files, _, err := Restored(nil, backup); err != nil || files.Earlier != nil {
		t.Errorf("got %+v, %v; want no earlier versions", files, err)
	}
}
