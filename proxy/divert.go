package proxy

import (
	"net/netip"

	"pen/proxy/internal/divert"
	"pen/state"
)

// diverter is the compiled `divert` lines of a service. It is immutable. A diverted request is treated
// like one that a route has taken, see route.go.
type diverter struct {
	table    *divert.Table
	services []*frontend // the target of each line; nil: it does not exist, or does not serve TCP
	httpLog  bool        // one of the targets has http_log
}

// newDiverter compiles lines. It returns nil if there are none.
func newDiverter(view *state.View, lines state.Diverts, all map[string]*frontend) *diverter {
	if len(lines) == 0 {
		return nil
	}
	d := &diverter{table: divert.New(lines)}
	for _, line := range lines {
		to, logs := routeTarget(view, all, line.To)
		d.services = append(d.services, to)
		d.httpLog = d.httpLog || logs
	}
	return d
}

// divertTarget reports whether a `divert` line takes a request that would go to f's own servers, and
// returns the line's service, or nil if that is missing.
//
// A client that client_acl denies is never diverted. That list is partly enforced when one of f's
// servers is chosen, so the client would escape it.
func (f *frontend) divertTarget(client netip.Addr, head []byte) (to *frontend, diverted bool) {
	d := f.diverter.Load()
	if d == nil {
		return nil, false
	}
	line := d.table.First(head)
	if line == divert.None || !f.backend.Permits(f.backend.Spec().ClientACL, client) {
		return nil, false
	}
	return d.services[line], true
}
