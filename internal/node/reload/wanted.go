package reload

import (
	"slices"

	"pen/internal/config"
	"pen/internal/node/dns"
	"pen/state"
)

// wanted adapts a plan, made as if for an empty state, to the current state. Services get the default
// limits and server weights, unless the plan sets them. Lines without a number keep the one that they
// have.
func (f State) wanted(plan *config.Plan, seed *state.View) (*state.View, error) {
	ops := []state.Op{defaultsMark(len(f.waiting(plan.Mentioned, seed, &plan.Local)) > 0)}
	for _, limit := range plan.DefaultLimits {
		ops = append(ops, limit)
	}
	ops = slices.Concat(ops, plan.DefaultWeights(), f.stillWithheld(plan, seed), dns.StillListed(plan, f.View))
	if level := f.level(); level < state.NewestLevel {
		ops = slices.Concat(ops, plan.BeyondLevel(level), plan.Mentioned.EditionOps(plan.View, seed))
	}
	want, err := plan.View.Preview(state.Command{Ops: ops})
	if err != nil {
		return nil, err
	}
	return state.KeepNumbers(seed, want, f.View, plan.Assigned), nil
}

// level returns the state level that a merge can count on. An empty state is about to get the newest,
// unless it has been given another.
func (f State) level() state.Level {
	if len(f.View.Seed) == 0 && f.View.Level() < state.BaseLevel {
		return state.NewestLevel
	}
	return f.View.Level()
}

// SeedFor returns the operation that records a plan as the seed. Until the state has the new defaults, they
// alone make no new seed.
func (f State) SeedFor(plan *config.Plan) (state.SetSeed, error) {
	seed, err := LastFileSettings(f.View)
	if err != nil {
		return state.SetSeed{}, err
	}
	if len(f.View.Seed) > 0 && seed.Level() < ownDefaults.Level {
		if isEdit, err := f.IsEdit(plan); !isEdit {
			return state.SetSeed{Seed: f.View.Seed}, err
		}
	}
	want, err := f.wanted(plan, seed)
	if err != nil {
		return state.SetSeed{}, err
	}
	return SeedOf(want)
}
