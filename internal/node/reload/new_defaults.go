package reload

import (
	"slices"

	"pen/internal/config"
	"pen/state"
)

// The level of a seed says which defaults it has. The previous release can read these operations, and drops
// them when it stores a seed with its own defaults.
var (
	ownDefaults = state.SetLevel{Level: state.BaseLevel - 1} // those of this release, of which some may be withheld
	allDefaults = state.SetLevel{Level: state.BaseLevel}     // none is withheld, so each other value is from a line
)

// defaultsMark returns the operation that says which defaults a seed of this release has.
func defaultsMark(isAnyWithheld bool) state.SetLevel {
	if isAnyWithheld {
		return ownDefaults
	}
	return allDefaults
}

// NewDefaults returns the operations that give the settings of an earlier release the defaults of this
// one, or none if they have them. lines are those of the files. It applies no edit of them.
func (f State) NewDefaults(lines *config.Mentioned, l *config.Local) ([]state.Op, error) {
	seed, err := LastFileSettings(f.View)
	if err != nil || len(f.View.Seed) == 0 || seed.Level() >= ownDefaults.Level {
		return nil, err
	}
	ops := slices.DeleteFunc(lines.NewDefaults(f.View, seed, l), f.stopsASite)
	inSeed := slices.DeleteFunc(lines.NewDefaults(seed, seed, l), f.stopsASite)
	mark := defaultsMark(len(f.waiting(lines, seed, l)) > 0)
	return withSeed(ops, seed, append(inSeed, mark))
}

// Rise returns the operations that go with a rise to state.NewestLevel: NewDefaults, the default that
// needs that level, the end of what only the previous release needs, and the tunnels that a service would
// otherwise lose.
func (f State) Rise(lines *config.Mentioned, l *config.Local) ([]state.Op, error) {
	ops, f, err := f.withNewDefaults(lines, l)
	if err != nil {
		return nil, err
	}
	seed, err := LastFileSettings(f.View)
	if err != nil {
		return nil, err
	}
	ops = append(ops, lines.DetectDNS(f.View)...)
	inSeed := lines.DetectDNS(seed)
	for _, e := range lines.EditionSettings(seed) {
		if !e.IsIn(seed) {
			continue
		}
		inSeed = append(inSeed, e.Remove)
		if e.IsIn(f.View) {
			ops = append(ops, e.Remove)
		}
	}
	ops = append(ops, f.View.KeepTunnels()...)
	if len(inSeed) == 0 {
		return ops, nil
	}
	return withSeed(ops, seed, inSeed)
}

// Restored returns the settings of a backup, upgraded as far as the state is: with the new defaults, and
// after the rise. Servers that are taken out stay out. lines are those of the backup's text.
func (f State) Restored(backup *state.View, lines *config.Mentioned, l *config.Local) (*state.View, error) {
	seed, err := LastFileSettings(f.View)
	if err != nil {
		return nil, err
	}
	var ops []state.Op
	switch stored := (State{View: backup}); {
	case f.View.Level() == state.NewestLevel && backup.Level() < state.NewestLevel:
		ops, err = stored.Rise(lines, l)
	case seed.Level() >= ownDefaults.Level:
		ops, err = stored.NewDefaults(lines, l)
	}
	if err != nil {
		return nil, err
	}
	if backup, err = backup.Preview(state.Command{Ops: ops}); err != nil {
		return nil, err
	}
	return GoingBack(backup, f.View)
}

// FilesAgree reports whether the files of two nodes give the same settings, apart from the defaults of their
// releases. lines are those of this node's files.
func FilesAgree(a, b *state.View, lines *config.Mentioned, l *config.Local) bool {
	upgraded := func(v *state.View) *state.View {
		if v.Level() >= ownDefaults.Level {
			return v
		}
		next, err := v.Preview(state.Command{Ops: lines.NewDefaults(v, v, l)})
		if err != nil {
			return v
		}
		return next
	}
	return len(config.Differences(upgraded(a), upgraded(b))) == 0
}

// withNewDefaults returns NewDefaults, and the state after them.
func (f State) withNewDefaults(lines *config.Mentioned, l *config.Local) ([]state.Op, State, error) {
	ops, err := f.NewDefaults(lines, l)
	if err != nil || len(ops) == 0 {
		return nil, f, err
	}
	f.View, err = f.View.Preview(state.Command{Ops: ops})
	return ops, f, err
}

// withSeed returns ops, followed by the operation that applies changes to the seed.
func withSeed(ops []state.Op, seed *state.View, changes []state.Op) ([]state.Op, error) {
	next, err := seed.Preview(state.Command{Ops: changes})
	if err != nil {
		return nil, err
	}
	remember, err := SeedOf(next)
	return append(slices.Clip(ops), remember), err
}

// WithNewDefaults returns the settings after NewDefaults.
func (f State) WithNewDefaults(plan *config.Plan) (*state.View, error) {
	_, f, err := f.withNewDefaults(plan.Mentioned, &plan.Local)
	return f.View, err
}

// IsEdit reports whether a plan gives other settings than the files did when they were last merged. New
// defaults, and new addresses of host names, are no edit.
func (f State) IsEdit(plan *config.Plan) (bool, error) {
	_, f, err := f.withNewDefaults(plan.Mentioned, &plan.Local)
	if err != nil {
		return false, err
	}
	seed, want, err := f.versions(plan)
	if err != nil {
		return false, err
	}
	return len(config.Differences(seed, want)) > 0, nil
}
