package daemon

import (
	"context"
	"time"

	"pen/internal/config"
)

// Include applies the statements of an additional file, all or none.
func (d *daemon) Include(ctx context.Context, by, file string, forced bool) error {
	statements, err := config.ParseIncluded(file)
	if err != nil {
		return err
	}
	plan, err := config.Planner{View: d.state.View(), Local: *d.local.Load(), Now: d.clock.At(time.Now()).Time(), Running: true}.Plan(ctx, statements)
	if err != nil {
		return err
	}
	if err := d.checkReload(plan, statements); err != nil {
		return err
	}
	return d.Change(ctx, by, plan.Ops, func(l *config.Local) {
		setAll(statements)(l)
		l.StartLines = plan.Local.StartLines
	}, forced)
}
