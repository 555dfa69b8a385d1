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

// mustCatchUp reports whether a batch has new clients and follows a failed proposal.
func (at *Table) mustCatchUp(cfg *tableConfig, batch []visit) bool {
	return at.failing.Load() && !cfg.isLocal() && slices.ContainsFunc(batch, func(v visit) bool { return v.fresh })
}

// catchUp is save for a batch of which mustCatchUp is true. The first command has the deferred visits and
// the known clients, whose changes of server must count in any case. The overtaken command has all visits
// of the batch, so that the table evicts its clients in the order in which they were seen.
func (at *Table) catchUp(ctx context.Context, batch []visit, deferred, visits []state.Visit, now state.Time) (state.Result, error) {
	known := slices.Clone(deferred)
	for _, v := range batch {
		if !v.fresh {
			known = append(known, v.at(now))
		}
	}
	// Even without clients, this command brings the state's time to now. A result with an index means
	// that the cluster has applied it, even if this node has not, as with a stuck disk.
	r, err := at.proposeVisits(ctx, now, state.Visits{Service: at.id, Clients: known})
	if err != nil && r.Index == 0 && r.Err == nil {
		return r, err
	}
	// The state looks for later choices before each operation, and takes the server out of the visits
	// that have one. If an earlier visit of the same operation then evicted such a client, it would
	// return to the table without a server. So each visit is an operation.
	ops := make([]state.Op, len(visits))
	for i := range visits {
		ops[i] = state.Visits{Service: at.id, Clients: visits[i : i+1]}
	}
	return at.proposeVisits(ctx, state.OvertakenBy(now), ops...)
}
