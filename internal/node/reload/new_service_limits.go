package reload

import (
	"pen/internal/config"
	"pen/state"
)

// withNewServiceLimits adapts a plan, made as if for an empty state, to the current state. Services get
// the default limits and server weights, unless the plan sets them. Lines without a number keep the one
// that they have. before is the seed.
func (f State) withNewServiceLimits(plan *config.Plan, before *state.View) (*state.View, error) {
	var ops []state.Op
	for _, s := range plan.DefaultLimits {
		ops = append(ops, s)
	}
	want, err := plan.View.Preview(state.Command{Ops: append(ops, plan.DefaultWeights()...)})
	if err != nil {
		return nil, err
	}
	return state.KeepNumbers(before, want, f.View, plan.Assigned), nil
}

// SeedFor returns the operation that records a plan, with the limits of its new services, as the seed.
func (f State) SeedFor(plan *config.Plan) (state.SetSeed, error) {
	before, err := LastFileSettings(f.View)
	if err != nil {
		return state.SetSeed{}, err
	}
	want, err := f.withNewServiceLimits(plan, before)
	if err != nil {
		return state.SetSeed{}, err
	}
	return SeedOf(want)
}
