package affinity

import (
	"net/netip"
	"slices"

	"pen/state"
)

// Unreplicated returns the clients whose server may not be in the table yet, in order of last use.
// It examines only the newest entries of the overlay, up to most, because those clients return
// first. left is the number of entries not examined.
func (at *Table) Unreplicated(now state.Time, most int) (visits []state.Visit, left int) {
	at.mu.Lock()
	defer at.mu.Unlock()
	for i, looked := at.tail, 0; i >= 0 && looked < most; i, looked = at.entry(i).prev, looked+1 {
		if n := at.entry(i); !n.serverKnown && n.server != state.None {
			visits = append(visits, state.Visit{Client: n.client, Server: n.server, Ago: uint32(max(0, now/1000-n.used/1000))})
		}
	}
	slices.Reverse(visits)
	return visits, max(0, len(at.index)-most)
}

// Adopt takes over what Unreplicated returned at sentAt on the node that served the clients before.
// A client that was seen later keeps its server. The others enter the overlay: they take effect at
// once and are flushed into the table.
func (at *Table) Adopt(visits []state.Visit, sentAt, now state.Time) {
	for _, v := range visits {
		if v.Server <= state.KeepServer || v.Server >= state.MaxServers || v.Server == state.None {
			continue
		}
		used := min(sentAt-state.Time(v.Ago)*1000, now)
		if !expired(used, now, int(at.tracking.Load())) {
			at.adopt(v.Client, v.Server, used, now)
		}
	}
}

func (at *Table) adopt(client netip.Addr, server int, used, now state.Time) {
	e, ok := at.lookup(client, now)
	at.mu.Lock()
	defer at.mu.Unlock()
	i, there := at.index[client]
	switch {
	case there && at.entry(i).used <= used:
		at.updateServer(i, server, used)
	case !there && (!ok || e.Used/1000 <= used/1000):
		at.add(overlayEntry{client: client, used: used, server: server, fresh: !ok}, now)
	}
}
