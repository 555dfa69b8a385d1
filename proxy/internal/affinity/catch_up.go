package affinity

import (
	"context"
	"slices"

	"pen/state"
)

// A holder that is cut off cannot save its last new clients, so its successor gives them other servers,
// often within a second. The affinity table cannot order visits that are so close, and would move those
// clients again when the former holder returns. So the former holder repeats its batch as an overtaken
// command, which replaces no later choice. A look at its own table would not do, since the successor's
// choice may arrive between that look and the batch.

// catchUp returns the time with which a batch is to be proposed. That is now, unless the batch has new
// clients and follows a failed proposal. catchUp then saves the batch's other clients, whose changes of
// server must count in any case, and returns an overtaken time. The caller holds the lock at.flushing.
func (at *Table) catchUp(ctx context.Context, cfg *tableConfig, batch []visit, now state.Time) (state.Time, error) {
	if !at.failing.Load() || !slices.ContainsFunc(batch, func(v visit) bool { return v.fresh }) {
		return now, nil
	}
	var known []state.Visit
	for _, v := range batch {
		if !v.fresh {
			known = append(known, v.at(now))
		}
	}
	// Even without clients, this command brings the state's time to now. A result with an index means
	// that the cluster has applied it, even if this node has not, as with a stuck disk.
	if r, err := at.save(ctx, cfg, known, now); err != nil && r.Index == 0 && r.Err == nil {
		return 0, err
	}
	return state.OvertakenBy(now), nil
}
