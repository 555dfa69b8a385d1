package proxy

import (
	"maps"
	"slices"

	"pen/state"
)

// withConnLimits returns view with a number for each conn_max that is left to this node. All that
// counts places goes by that number, so this is the one place that knows of the other kind.
//
// What there is for services with a number of their own is theirs. The others have equal shares of the
// rest: one of which all servers hang can not take the places of the next. The default conn_max is what
// each can have at least, also beyond its share. Who finds no place free waits, as where descriptors lack.
// One with routes has a share more for each service that they lead to: clients of HTTP/2 stay with it.
func (o *Options) withConnLimits(view *state.View) *state.View {
	left, open := o.maxConns(), 0
	for _, sv := range view.Services {
		if sv.ConnMax == 0 {
			open++
		}
		left -= sv.ConnMax
	}
	if open == 0 {
		return view
	}
	share := max(left/open, min(state.Defaults().ConnMax, o.maxConns()), 1)
	sized := *view
	sized.Services = make([]*state.Service, len(view.Services))
	for i, sv := range view.Services {
		if sv.ConnMax == 0 {
			own := *sv
			own.ConnMax = min(share*(1+countRouteTargets(sv)), o.maxConns())
			sv = &own
		}
		sized.Services[i] = sv
	}
	return &sized
}

func countRouteTargets(sv *state.Service) int {
	return len(slices.Compact(slices.Sorted(maps.Values(sv.Routes))))
}

// maxConns is how many connections this node can have at once.
func (o *Options) maxConns() int {
	places := o.MaxConns
	if files := o.Files / FilesPerConn; o.Files > 0 && (places <= 0 || files < places) {
		places = files
	}
	if places <= 0 {
		return state.Defaults().ConnMax
	}
	return places
}
