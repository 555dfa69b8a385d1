package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"pen/internal/admin/doctor"
	"pen/internal/config"
	"pen/internal/node/revision"
	"pen/state"
)

// examineFiles reads the configuration for `doctor`. It skips what it cannot read or plan, since a reload
// or an apply reports that.
func (d *daemon) examineFiles() (found doctor.FileFindings) {
	v := d.revisions.WithFiles(d.state.View())
	if dir, files := filepath.Dir(d.local.Load().File), v.Files(); v.Revision().Number > 0 && files != nil {
		found.Main, found.Unapplied = filepath.Join(dir, files.Main), d.revisions.Unapplied(v, dir)
	}
	if plan, statements, err := d.planFiles(v); err == nil {
		found.Misplaced = slices.DeleteFunc(config.Checker{}.Examine(plan, statements), func(f config.Finding) bool { return !f.Guards })
	}
	return found
}

// planFiles plans the revision of v, or else this node's file, without looking up any name.
func (d *daemon) planFiles(v *state.View) (_ *config.Plan, statements []config.Statement, err error) {
	local := d.local.Load()
	planner := d.file.planner(func(context.Context, string) (netip.Addr, error) { return netip.Addr{}, errors.ErrUnsupported })
	switch files := v.Files(); {
	case v.Revision().Number > 0 && files != nil:
		planner.Local = *local
		statements, err = revision.Statements(files)
	case local.File != "":
		statements, err = config.ParseFile(local.File)
		fallthrough
	default:
		statements = d.file.line.With(statements)
	}
	if err != nil {
		return nil, nil, err
	}
	plan, err := planner.Plan(context.Background(), statements)
	return plan, statements, err
}

// newDefaults returns the operations that give the running settings this version's defaults.
func (d *daemon) newDefaults() ([]state.Op, error) {
	now := d.file.now()
	plan, _, err := d.planFiles(d.revisions.WithFiles(now.View))
	if err != nil {
		return nil, fmt.Errorf("find the new defaults: %w", err)
	}
	return now.MergeImplied(plan)
}
