package daemon

import (
	"errors"

	"pen/internal/config"
	"pen/internal/node/holder"
)

// newAnnouncer returns what brings the traffic of the addresses to this node, as `announce` says,
// or nil if the node has no addresses.
func (m *member) newAnnouncer(l *config.Local) (holder.Announcer, error) {
	switch {
	case m.self.Witness:
		return nil, nil
	case l.Announce.Program != "":
		return nil, errors.New("announce exec: not available")
	case len(l.VIPs) == 0:
		return nil, nil
	case l.Announce.Table != 0:
		return holder.Routed(vipConfig(l, m.log))
	}
	return holder.ARP(vipConfig(l, m.log), gatewayOf(l), m.self.Addr.Addr())
}

// newAnycast returns what holds and announces the addresses of `anycast`, or nil if the node has
// none.
func (m *member) newAnycast(l *config.Local) (holder.Announcer, error) {
	if m.self.Witness || len(l.Anycast) == 0 {
		return nil, nil
	}
	return holder.Routed(vipConfig(l, m.log))
}
