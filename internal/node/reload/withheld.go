package reload

import (
	"fmt"
	"slices"

	"pen/internal/config"
	"pen/state"
)

// Two defaults could stop a site that has been running without them. A site whose check has never passed
// lives on `health_all_down serve`, and one with two poolers on the lack of single_primary.

// withheld returns the defaults that a service lacks, and that would stop it if it got the settings want. lines
// are those of the files. A service that gets another check also gets its defaults, since the stored verdicts
// say nothing about that check.
func (f State) withheld(want *state.View, lines *config.Mentioned, l *config.Local) []state.Set {
	return slices.DeleteFunc(lines.LackingHealthDefaults(f.View, l), func(set state.Set) bool {
		return f.HarmOf(set) == "" || checkOf(want, set.Service) != checkOf(f.View, set.Service)
	})
}

// checkOf returns the health check of a service, or "" if v lacks the service.
func checkOf(v *state.View, service string) string {
	if s := v.Service(service); s != nil {
		return s.Health.Check
	}
	return ""
}

// withoutWithheld removes from the operations of a merge the withheld defaults that come only because the files
// have gained a check which is running already, as when `write` has saved a command. before and want are the
// settings of the files. A default that comes because its line was deleted stays.
func (f State) withoutWithheld(ops []state.Op, plan *config.Plan, before, want *state.View) []state.Op {
	for _, set := range f.withheld(want, plan.Mentioned, &plan.Local) {
		if checkOf(before, set.Service) != checkOf(want, set.Service) {
			ops = slices.DeleteFunc(ops, func(op state.Op) bool { return config.Subjects(op) == config.Subjects(set) })
		}
	}
	return ops
}

// KeepWithheld returns the operations that take the defaults which would stop a running service back out of the
// settings want. lines are those of the files.
func (f State) KeepWithheld(want *state.View, lines *config.Mentioned, l *config.Local) (ops []state.Op) {
	for _, set := range f.withheld(want, lines, l) {
		set.Value = f.View.Service(set.Service).Get(set.Option)
		ops = append(ops, set)
	}
	return ops
}

// KeepWithheldIn applies KeepWithheld to a plan that was made on top of f.View. A file of `write` asks for the
// default of each line that it omits, and an earlier release has omitted its own defaults.
func (f State) KeepWithheldIn(plan *config.Plan) (err error) {
	ops := f.KeepWithheld(plan.View, plan.Mentioned, &plan.Local)
	plan.Ops = append(plan.Ops, ops...)
	plan.View, err = plan.View.Preview(state.Command{Ops: ops})
	return err
}

// stopsASite reports whether an operation sets a default that would stop the site.
func (f State) stopsASite(op state.Op) bool {
	set, ok := op.(state.Set)
	return ok && f.HarmOf(set) != ""
}

// HarmOf says why a default would stop its service now, as in "all its servers fail their checks", or returns "".
// It does harm if it would refuse the clients that now get failed servers, or may exclude a server that gets clients.
func (f State) HarmOf(set state.Set) string {
	s := f.View.Service(set.Service)
	if s == nil || (set.Option != state.OptHealthAllDown && set.Option != state.OptSinglePrimary) {
		return ""
	}
	n, inMaint := passing(s)
	isDown := func(v state.Server) bool { return v.Down.Since != 0 }
	switch {
	case n == 0 && s.Health.AllDown == state.AllDownServe && slices.ContainsFunc(s.Servers, isDown):
		return "all its servers fail their checks"
	case set.Option == state.OptHealthAllDown, n+inMaint == 1:
		return ""
	case inMaint > 0:
		return fmt.Sprintf("%d of its servers pass the check or are in maint", n+inMaint)
	default:
		return fmt.Sprintf("%d of its servers pass the check", n)
	}
}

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
