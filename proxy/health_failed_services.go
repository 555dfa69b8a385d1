package proxy

import (
	"slices"
	"time"

	"pen/state"
)

// FailedServices returns, sorted by name, the services whose servers have all failed on this node
// and not recovered. Servers that an operator has taken out are ignored. One failed server is that
// server's problem; if all have failed, the problem may be this node's.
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

// AnyFailedSince reports whether any server was marked or went down after since.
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

// unansweredAfter is how long a server may complete no connect, with connects pending, before its
// reachability is worth checking.
const unansweredAfter = state.Time(100)

// AnyConnectStalled reports whether any server has pending connects and has completed none for
// unansweredAfter. Such a server has not failed yet: that takes the full connect timeout.
func (p *Proxy) AnyConnectStalled() bool {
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
