package proxy

import (
	"time"

	"pen/state"
)

// unsavedMax bounds the clients that Unsaved looks at: the next node waits for them.
const unsavedMax = 16 << 10

// Unsaved returns what Flush would hand over to the state about clients: whom this node sent
// where, as far as the state may not know it. It is for the next node that serves them, where
// the state can not be told any more. The command has no operations if there is nothing.
func (p *Proxy) Unsaved() state.Command {
	now := p.opts.Clock.At(time.Now())
	c := state.Command{Time: now}
	room := unsavedMax
	for _, f := range *p.frontends.Load() {
		visits, left := f.affinity.Unsaved(now, room)
		if left > 0 {
			p.log.Warn("too many clients are not saved: the next node learns of the latest only", "service", f.name, "others", left)
		}
		if len(visits) > 0 {
			room -= len(visits)
			c.Ops = append(c.Ops, state.Visits{Service: f.id, Clients: visits})
		}
	}
	return c
}

// AdoptUnsaved takes over what Unsaved has returned on the node that served before.
func (p *Proxy) AdoptUnsaved(c state.Command) {
	now := p.opts.Clock.At(time.Now())
	for _, f := range *p.frontends.Load() {
		for _, o := range c.Ops {
			if v, ok := o.(state.Visits); ok && v.Service == f.id {
				f.affinity.Adopt(v.Clients, c.Time, now)
			}
		}
	}
}
