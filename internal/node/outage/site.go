package outage

import (
	"cmp"
	"net/netip"
	"slices"

	"pen/proxy"
	"pen/state"
)

// A site is one side of a change, ready to be asked.
type site struct {
	view      *state.View
	routing   *proxy.Routing
	virtual   []netip.Addr
	now       state.Time
	listeners map[socket]*state.Service
	isAfter   bool // the side after the change

	certificates map[*state.Service]certificates // see certificatesOf
	served       map[*state.Service][]visit      // see servedAt
}

// A socket is where clients connect.
type socket struct {
	protocol state.Protocol
	path     string
	addr     netip.Addr
	port     uint16
	service  string // tells the listeners on port 0 apart, for which the kernel picks a port
}

func newSite(view *state.View, c Change) *site {
	s := &site{
		view:         view,
		routing:      proxy.NewRouting(view),
		virtual:      c.Virtual,
		now:          c.Now,
		listeners:    map[socket]*state.Service{},
		certificates: map[*state.Service]certificates{},
		served:       map[*state.Service][]visit{},
	}
	for _, sv := range view.Services {
		for _, at := range s.socketsOf(sv) {
			s.listeners[at] = sv
		}
	}
	return s
}

func (s *site) socketsOf(sv *state.Service) (all []socket) {
	switch {
	case sv.Listen.Text == "":
		return nil
	case sv.Listen.Path() != "":
		return []socket{{protocol: sv.Protocol, path: sv.Listen.Path()}}
	}
	for _, addr := range proxy.ListenIPs(sv, s.virtual) {
		for port := range sv.ListenPorts() {
			at := socket{protocol: sv.Protocol, addr: addr.Unmap(), port: port}
			if port == 0 {
				at.service = sv.Name
			}
			all = append(all, at)
		}
	}
	return all
}

// listenerAt returns the service that gets the clients of a socket, or nil. As in the kernel, a listener on
// the very address comes before one on all addresses.
func (s *site) listenerAt(at socket) *state.Service {
	with := func(addr netip.Addr) *state.Service {
		at.addr = addr
		return s.listeners[at]
	}
	if at.addr.Is4() {
		return cmp.Or(with(at.addr), with(netip.IPv4Unspecified()), with(netip.IPv6Unspecified()))
	}
	return cmp.Or(with(at.addr), with(netip.IPv6Unspecified()))
}

// successorsOf returns the services of s that get the clients of old, a listening service of the other side.
// closed names the sockets of old that s lacks; it is empty if there are none.
func (s *site) successorsOf(old *state.Service) (all []*state.Service, closed string) {
	var ports []uint16
	for _, at := range s.socketsOf(old) {
		switch next := s.listenerAt(at); {
		case next == nil:
			ports = append(ports, at.port)
		case !slices.Contains(all, next):
			all = append(all, next)
		}
	}
	if len(ports) == 0 {
		return all, ""
	}
	closed = placeOf(old)
	if old.HasSeveralPorts() {
		closed = portText(old.Protocol, state.PortsOf(ports).String())
	}
	staysElsewhere := slices.ContainsFunc(s.view.Services, func(sv *state.Service) bool {
		return sv.Listen.Text != "" && sv.Protocol == old.Protocol && slices.ContainsFunc(ports, sv.HasPort)
	})
	if staysElsewhere && (old.Listen.Bare() || old.HasSeveralPorts()) {
		closed += " of some addresses"
	}
	return all, closed
}

// placeOf names the listener of a service.
func placeOf(sv *state.Service) string {
	switch {
	case sv.Listen.Bare():
		return portText(sv.Protocol, sv.Listen.Text)
	case sv.Listen.Path() != "":
		return sv.Listen.Path()
	case sv.Protocol == state.UDP:
		return "UDP " + sv.Listen.Addr.String()
	}
	return sv.Listen.Addr.String()
}

func portText(protocol state.Protocol, ports string) string {
	if protocol == state.UDP {
		return "UDP port " + ports
	}
	return "port " + ports
}
