package config

import "pen/state"

// defaultLimits supplies the default limits that the statements do not set.
type defaultLimits map[string]bool // key: "SERVICE KEYWORD" of a limit that the statements set

func newDefaultLimits(statements []Statement) defaultLimits {
	explicit := defaultLimits{}
	for i := range statements {
		if s := &statements[i]; len(s.Args) > 0 && (s.Args[0].Int > 0 || s.isAuto()) {
			explicit[s.Service+" "+s.Keyword.Name] = true
		}
	}
	return explicit
}

// forService returns the default limits of one service.
func (l defaultLimits) forService(service string) (all []state.Set) {
	for _, s := range state.NewServiceLimits(service) {
		if !l[service+" "+s.Option.String()] {
			all = append(all, s)
		}
	}
	return all
}

// insertInto inserts the default limits after each operation that creates or resets a service.
func (l defaultLimits) insertInto(ops []state.Op, exists func(service string) bool) (all []state.Op) {
	for _, o := range ops {
		all = append(all, o)
		service, ok := createsService(o, exists)
		if !ok {
			continue
		}
		for _, s := range l.forService(service) {
			all = append(all, s)
		}
	}
	return all
}

// createsService reports whether op creates or resets a service, and which.
func createsService(op state.Op, exists func(service string) bool) (service string, ok bool) {
	switch op := op.(type) {
	case state.AddService:
		return op.Service, !exists(op.Service)
	case state.RemoveService:
		return op.Service, op.Service == state.DefaultService // it is reset, not removed
	}
	return "", false
}
