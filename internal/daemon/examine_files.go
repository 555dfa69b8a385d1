package daemon

import (
	"path/filepath"

	"pen/internal/admin/doctor"
)

// examineFiles compares the files of the revision with those on this machine, for `doctor`.
func (d *daemon) examineFiles() (found doctor.FileFindings) {
	v := d.revisions.WithFiles(d.state.View())
	if files := v.Files(); v.Revision().Number > 0 && files != nil {
		dir := filepath.Dir(d.local.Load().File)
		found.Main = filepath.Join(dir, files.Main)
		found.Unapplied = d.revisions.Unapplied(v, dir)
	}
	return found
}
