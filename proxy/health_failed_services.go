package proxy

import (
	"slices"
	"time"

	"pen/state"
)

// FailedServices returns the services of which all servers have failed on this node and none has
// answered since, in the order of their names. Those that an operator has taken out do not
// count. One server may be gone; when all are, that may be about this node.
func (p *Proxy) FailedServices() (services []string) {
	now := p.opts.Clock.At(time.Now())
	for name, f := range *p.frontends.Load() {
		cfg := f.config.Load()
		failed, left := false, false
		for i := range cfg.slots {
			if v := cfg.slots[i].server; cfg.slots[i].usable && !cfg.mayBeTakenOut(v, now) {
				marked := v.failedAt.Load() != 0 || v.down.Load() != nil
				failed, left = failed || marked, left || !marked
			}
		}
		if failed && !left {
			services = append(services, name)
		}
	}
	slices.Sort(services)
	return services
}

// AnyFailedSince reports whether a server has failed since that time that was well before.
func (p *Proxy) AnyFailedSince(since time.Time) bool {
	at := p.opts.Clock.At(time.Now()) - state.Time(time.Since(since).Milliseconds())
	for _, f := range *p.frontends.Load() {
		cfg := f.config.Load()
		for i := range cfg.slots {
			v := cfg.slots[i].server
			if failedAt := max(state.Time(v.failedAt.Load()), v.downNow().Since); failedAt != 0 && failedAt > at {
				return true
			}
		}
	}
	return false
}

// unansweredAfter is how long a server may let clients wait that connect, while it accepts nobody,
// until it is worth a look whether it is still reached.
const unansweredAfter = state.Time(100)

// AnyUnanswered reports whether connects of clients to a server are under way, and it has accepted
// none for some time. It has not failed yet: that takes as long as a client may wait.
func (p *Proxy) AnyUnanswered() bool {
	now := p.opts.Clock.At(time.Now())
	for _, f := range *p.frontends.Load() {
		cfg := f.config.Load()
		for i := range cfg.slots {
			v := cfg.slots[i].server
			if v.connects.Load() > 0 && now-state.Time(v.lastAccept.Load()) >= unansweredAfter {
				return true
			}
		}
	}
	return false
}
