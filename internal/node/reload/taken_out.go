package reload

import (
	"errors"
	"fmt"
	"slices"

	"pen/internal/health"
	"pen/state"
)

// sameEndpoint reports whether two servers have the same host and port.
func sameEndpoint(a, b *state.Server) bool {
	return a.Host != "" && a.Host == b.Host && a.Port == b.Port
}

// GoingBack returns the earlier settings want, with the `state` of each server that is being worked on in have.
func GoingBack(want, have *state.View) (*state.View, error) {
	var ops []state.Op
	for _, s := range want.Services {
		running := have.Service(s.Name)
		if running == nil {
			continue
		}
		for _, was := range running.Servers {
			if was.State == state.Ready {
				continue
			}
			slot := slices.IndexFunc(s.Servers, func(v state.Server) bool { return v.Name == was.Name && sameEndpoint(&v, &was) })
			if slot >= 0 && !s.Discovered(slot) {
				ops = append(ops, state.SetServer{Service: s.Name, Index: slot, Fields: state.FieldState, Server: state.Server{State: was.State}})
			}
		}
	}
	return want.Preview(state.Command{Ops: ops})
}

// CheckNewServices refuses a change that gives the address of an excluded primary, or of a server in maint,
// to a new service. That is how a service is renamed, and the new one would know nothing of the exclusion.
func CheckNewServices(before, after *state.View) error {
	var errs []error
	for _, old := range before.Services {
		for _, was := range old.Servers {
			why := "is in maint"
			if health.IsKeptOut(was.Down.Reason) {
				why = "is excluded as a second primary"
			} else if was.State != state.Maint {
				continue
			}
			getsClients := func(v state.Server) bool { return sameEndpoint(&v, &was) && v.State != state.Maint }
			for _, s := range after.Services {
				if before.Service(s.Name) == nil && slices.ContainsFunc(s.Servers, getsClients) {
					errs = append(errs, fmt.Errorf("the new service %s would send clients to %s port %d, which %s in service %s: "+
						"add `state maint` to its line, or put the server back first", s.Name, was.Host, was.Port, why, old.Name))
				}
			}
		}
	}
	return errors.Join(errs...)
}
