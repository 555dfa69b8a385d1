package proxy

import (
	"pen/state"
)

// withConnLimits returns view with each automatic conn_max (0) replaced by a number for this node.
// That is the service's share; conn_max_lending.go lets it borrow more.
//
// Services with an explicit conn_max keep it. The others share the remainder equally, so that a service
// whose servers all hang cannot use up the slots of another. Each gets at least the default conn_max,
// even if that exceeds its share, unless the node as a whole supports fewer connections; if descriptors
// then run out, clients wait as usual. A service with routes gets an extra share for each target
// service, because HTTP/2 clients keep their slot at the entry.
func (o *Options) withConnLimits(view *state.View) *state.View {
	taken, open := o.connClaims(view)
	sized := *view
	sized.Services = make([]*state.Service, len(view.Services))
	for i, sv := range view.Services {
		if sv.ConnMax == 0 {
			own, most := *sv, o.maxConns(memoryPerConn(sv))
			share := max((most-taken)/max(open, 1), min(state.Defaults().ConnMax, most), 1)
			own.ConnMax = min(share*(1+countRouteTargets(sv)), most)
			sv = &own
		}
		sized.Services[i] = sv
	}
	return &sized
}

// connClaims returns the sum of the explicit conn_max settings, and the number of services with
// conn_max auto, both without an unused default service. The listening sockets of further ports are
// added to the sum, as the number of connections that would use as many descriptors.
func (o *Options) connClaims(view *state.View) (taken, open int) {
	taken = FurtherSockets(view, o.Virtual, o.loopCount()) / FilesPerConn
	for _, sv := range view.Services {
		switch {
		case view.IsUnusedDefault(sv):
		case sv.ConnMax == 0:
			open++
		default:
			taken += sv.ConnMax
		}
	}
	return taken, open
}

func countRouteTargets(sv *state.Service) int {
	targets := map[string]bool{}
	for to := range sv.RouteTargets() {
		targets[to] = true
	}
	return len(targets)
}

// memoryPerConn returns what an idle connection of sv may cost; buffers have their own budget. Its two
// sockets cost the kernel about 8 KiB, and TLS costs this process up to 14 KiB. A stalled transfer
// also keeps a read buffer for large records, which servers send and most clients do not.
func memoryPerConn(sv *state.Service) int64 {
	if sv.ServerTLS.Mode != state.ServerTLSOff {
		return 96 << 10
	}
	return 32 << 10
}

// maxConns returns how many connections this node supports if each costs size bytes: as many as its
// descriptors allow, and as fit into half of its memory. The other half is for buffers, the affinity
// tables and other programs.
func (o *Options) maxConns(size int64) int {
	var places int
	if o.Memory > 0 {
		places = int(max(o.Memory/2/size, 1))
	}
	if files := o.Files / FilesPerConn; o.Files > 0 && (places <= 0 || files < places) {
		places = files
	}
	if places <= 0 {
		return state.Defaults().ConnMax
	}
	return places
}
