package reload

import (
	"cmp"
	"slices"

	"pen/internal/config"
	"pen/state"
)

// Two defaults could stop a site that has been running without them. A site whose check has never passed
// lives on `health_all_down serve`, and one with two poolers on the lack of single_primary.

// passing returns how many servers of s get clients by the stored verdicts, and how many are in maintenance
// without having failed.
func passing(s *state.Service) (n, inMaint int) {
	for _, v := range s.Servers {
		switch {
		case !v.Usable(), v.Down.Since != 0:
		case v.State == state.Maint:
			inMaint++
		default:
			n++
		}
	}
	return n, inMaint
}

// stopsASite reports whether an implied operation must be withheld from a stored service: if it would refuse
// the clients that now get failed servers, or may exclude a server that gets clients.
func (f State) stopsASite(op state.Op) bool {
	set, _ := op.(state.Set)
	s := f.View.Service(set.Service)
	if s == nil {
		return false
	}
	n, inMaint := passing(s)
	isDown := func(v state.Server) bool { return v.Down.Since != 0 }
	servesFailed := n == 0 && s.Health.AllDown == state.AllDownServe && slices.ContainsFunc(s.Servers, isDown)
	switch set.Option {
	case state.OptHealthAllDown:
		return servesFailed
	case state.OptSinglePrimary:
		return servesFailed || n+inMaint != 1
	default:
		return false
	}
}

// waiting returns the implied operations that the seed or the settings lack because they are withheld. Once
// the seed has the defaults of this release, it does not ask the verdicts again, in which a new server counts
// as passing.
func (f State) waiting(lines *config.Mentioned, seed *state.View, l *config.Local) []state.Op {
	if seed.Level() >= allDefaults.Level {
		return nil
	}
	inSeed := lines.NewDefaults(seed, seed, l)
	inForce := lines.NewDefaults(f.View, seed, l) // commands may have added a check, or a service
	return slices.DeleteFunc(slices.Concat(inSeed, inForce), func(op state.Op) bool {
		option := op.(state.Set).Option
		mayWait := option == state.OptHealthAllDown || option == state.OptSinglePrimary
		return !mayWait || (seed.Level() < ownDefaults.Level && !f.stopsASite(op))
	})
}

// stillWithheld returns the operations that take the waiting defaults back out of a plan. Since the seed lacks
// such a default, a line that states it is a change, even at a start.
func (f State) stillWithheld(plan *config.Plan, seed *state.View) (ops []state.Op) {
	former := state.Defaults()
	for _, op := range f.waiting(cmp.Or(f.LastLines, plan.Mentioned), seed, &plan.Local) {
		if slices.Contains(plan.Implied, op) {
			set := op.(state.Set)
			set.Value = former.Get(set.Option)
			ops = append(ops, set)
		}
	}
	return ops
}

// KeepWithheld takes the withheld defaults back out of a plan that was made on top of f.View. A file of `write`
// asks for the default of each line that it omits, and the previous release has omitted its own.
func (f State) KeepWithheld(plan *config.Plan) error {
	seed, err := LastFileSettings(f.View)
	if err != nil {
		return err
	}
	ops := f.stillWithheld(plan, seed)
	plan.Ops = append(plan.Ops, ops...)
	plan.View, err = plan.View.Preview(state.Command{Ops: ops})
	return err
}

// A LastCheck reports whether this node's last check of the server in a slot has passed, and whether there was one.
type LastCheck func(service string, slot int) (passed, known bool)

// hasPassed reports whether a server of s that takes new clients has passed its check. The state alone
// cannot tell, since a server that has never been checked is not down either.
func hasPassed(s *state.Service, lastCheck LastCheck) bool {
	for slot, v := range s.Servers {
		if passed, _ := lastCheck(s.Name, slot); passed && v.State == state.Ready && v.Down.Since == 0 {
			return true
		}
	}
	return false
}

// DueDefaults returns the operations that give `health_all_down refuse` to the services that have waited for
// a check to pass; none if there are no such services. lines are those of the files.
func (f State) DueDefaults(lines *config.Mentioned, l *config.Local, lastCheck LastCheck) ([]state.Op, error) {
	// With the settings as their own seed, this finds candidates without decoding the real one.
	due := slices.DeleteFunc(lines.NewDefaults(f.View, f.View, l), func(op state.Op) bool {
		set := op.(state.Set)
		return set.Option != state.OptHealthAllDown || !hasPassed(f.View.Service(set.Service), lastCheck)
	})
	if len(due) == 0 {
		return nil, nil
	}
	seed, err := LastFileSettings(f.View)
	if err != nil || seed.Level() != ownDefaults.Level {
		return nil, err
	}
	waiting := lines.NewDefaults(seed, seed, l) // elsewhere, a command has chosen `serve`
	due = slices.DeleteFunc(due, func(op state.Op) bool { return !slices.Contains(waiting, op) })
	if len(due) == 0 {
		return nil, nil
	}
	return withSeed(slices.Concat([]state.Op{state.IfSeed{Sum: f.View.SeedSum()}}, due), seed, due)
}
