package reload

import (
	"slices"

	"pen/internal/config"
	"pen/state"
)

// Two defaults could stop a site that has been running without them. A site whose check has never passed
// lives on `health_all_down serve`, and one with two poolers on the lack of single_primary.

// passing returns how many servers of s have passed their last check. s may be nil.
func passing(s *state.Service) (n int) {
	if s == nil {
		return 0
	}
	for _, v := range s.Servers {
		if v.Usable() && v.State != state.Maint && v.Down.Since == 0 {
			n++
		}
	}
	return n
}

// refusesAll reports whether an implied operation would refuse the clients that now get failed servers.
func (f State) refusesAll(op state.Op) bool {
	set, _ := op.(state.Set)
	s := f.View.Service(set.Service)
	if set.Option != state.OptHealthAllDown || s == nil {
		return false
	}
	isDown := func(v state.Server) bool { return v.Down.Since != 0 }
	return s.Health.AllDown == state.AllDownServe && slices.ContainsFunc(s.Servers, isDown) && passing(s) == 0
}

// excludesAServer reports whether an implied operation would exclude a server that now gets clients.
func (f State) excludesAServer(op state.Op) bool {
	set, _ := op.(state.Set)
	return set.Option == state.OptSinglePrimary && passing(f.View.Service(set.Service)) > 1
}

// stillServing returns the operations that take `health_all_down refuse` back out of a plan where it would
// refuse everybody, and the seed lacks it too.
func (f State) stillServing(plan *config.Plan, seed *state.View) (ops []state.Op) {
	for _, op := range plan.Implied {
		set := op.(state.Set)
		if last := seed.Service(set.Service); f.refusesAll(op) && last != nil && last.Health.AllDown == state.AllDownServe {
			set.Value = last.Get(set.Option)
			ops = append(ops, set)
		}
	}
	return ops
}

// DueDefaults returns the operations that give `health_all_down refuse` to the services that have waited for
// a check to pass; none if there are no such services. lines are those of the files.
func (f State) DueDefaults(lines *config.Mentioned, l *config.Local) ([]state.Op, error) {
	// With the settings as their own seed, this finds candidates without decoding the real one.
	due := slices.DeleteFunc(lines.NewDefaults(f.View, f.View, l), func(op state.Op) bool {
		set := op.(state.Set)
		return set.Option != state.OptHealthAllDown || passing(f.View.Service(set.Service)) == 0
	})
	if len(due) == 0 {
		return nil, nil
	}
	seed, err := LastFileSettings(f.View)
	if err != nil || seed.Level() < ownDefaults.Level {
		return nil, err
	}
	waiting := lines.NewDefaults(seed, seed, l) // elsewhere, a command has chosen `serve`
	due = slices.DeleteFunc(due, func(op state.Op) bool { return !slices.Contains(waiting, op) })
	if len(due) == 0 {
		return nil, nil
	}
	return withSeed(slices.Concat([]state.Op{state.IfSeed{Sum: f.View.SeedSum()}}, due), seed, due)
}
