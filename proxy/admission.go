package proxy

import (
	"maps"
	"slices"

	"pen/state"
)

// Who may come in: each connection has a place of its service, which has conn_max of them, and
// descriptors of this process. Both are taken before a client is accepted, whichever engine
// carries it, so that nobody is accepted in vain. Who finds no place waits, and evict.go makes room.

// shortage is what there is not enough of to take another client in.
type shortage uint8

const (
	shortOfNothing shortage = iota
	shortOfConns            // who gives one back looks after those who wait
	shortOfFiles
)

// admit takes all that a connection of f needs before it is accepted, or nothing of it if
// something is lacking.
func (b *fileBudget) admit(f *frontend) shortage {
	if f.pending.Load() >= int64(f.settings.Load().PendingMax) {
		return shortOfConns
	}
	if !b.reserveFiles(FilesPerConn) {
		return shortOfFiles
	}
	if !f.tryAcquire() {
		b.releaseFiles(FilesPerConn)
		return shortOfConns
	}
	return shortOfNothing
}

// isFull reports whether f has no place for another client.
func (b *fileBudget) isFull(f *frontend) bool {
	return f.conns.Load() >= int64(f.settings.Load().ConnMax) || b.filesLeft() < FilesPerConn
}

// releaseAdmission gives back what admit took.
func (b *fileBudget) releaseAdmission(f *frontend) {
	f.conns.Add(-1)
	b.releaseFiles(FilesPerConn)
}

// tryAcquire acquires a place of f, and reports whether there was one.
func (f *frontend) tryAcquire() bool {
	if f.conns.Add(1) <= int64(f.settings.Load().ConnMax) {
		return true
	}
	f.conns.Add(-1)
	return false
}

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
			own.ConnMax = min(share*(1+countTargets(sv)), o.maxConns())
			sv = &own
		}
		sized.Services[i] = sv
	}
	return &sized
}

func countTargets(sv *state.Service) int {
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
