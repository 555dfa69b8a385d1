package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/state"
)

// migrationRetry is the pause after an attempt to migrate the cluster's state.
const migrationRetry = time.Second

// migrate proposes the migration of a state that an earlier release has stored, until it is committed or ctx
// ends. It waits for no node's upgrade, since a node that lacks state.BaseLevel is refused anyway.
func (m *member) migrate(ctx context.Context) {
	var logged string
	for {
		isDone, err := m.tryMigration(ctx)
		if isDone || ctx.Err() != nil {
			return
		}
		if err != nil && err.Error() != logged {
			logged = err.Error()
			m.log.Warn("the stored settings are not migrated yet", "retry", migrationRetry, "err", err)
		}
		if !wait.Sleep(ctx, migrationRetry) {
			return
		}
	}
}

// tryMigration reports whether the state needs no migration any more. A wait for the quorum is no error.
func (m *member) tryMigration(ctx context.Context) (isDone bool, err error) {
	// The view includes this node's forced changes, which may contain a migration that is rejected later.
	if m.node.Fallback.ForcedByOperator() > 0 {
		return false, nil
	}
	if ops, err := m.file.migration(m.node.View()); err != nil || len(ops) == 0 {
		return err == nil, err
	}
	// A forced change of the files is conditional on the seed, so it would be dropped after the migration.
	if !m.node.Status().Quorum || m.partnerHasForced(ctx) {
		return false, nil
	}
	m.catchUp(ctx)
	v := m.node.View()
	ops, err := m.file.migration(v)
	if err != nil || len(ops) == 0 {
		return err == nil, err
	}
	ops = slices.Insert(ops, 0, state.Op(state.IfSeed{Sum: v.SeedSum()}))
	result, err := m.node.Propose(ctx, state.Command{By: "upgrade", Ops: ops})
	if m.node.View().SeedSum() != v.SeedSum() { // by this command, or another node was quicker
		return false, nil
	}
	return false, errors.Join(err, result.Err)
}
