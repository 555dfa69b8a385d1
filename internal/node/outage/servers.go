package outage

import (
	"bytes"
	"net/netip"
	"slices"

	"pen/proxy"
	"pen/state"
)

// keepsServers reports whether next has all servers of old that take clients, and connects to them and checks
// them in the same way. Then it works if old does.
func keepsServers(old, next *state.Service, now state.Time) bool {
	if reachOf(old) != reachOf(next) ||
		!slices.Equal(old.HealthHeaders, next.HealthHeaders) ||
		!keepsFile(old, next, old.Health.PasswordFile) ||
		!keepsFile(old, next, old.ServerTLS.CAFile) {
		return false
	}
	stays := map[endpoint]bool{}
	for _, slot := range proxy.Candidates(next, now) {
		stays[endpointOf(next, slot)] = true
	}
	return !slices.ContainsFunc(proxy.Candidates(old, now), func(slot int) bool { return !stays[endpointOf(old, slot)] })
}

// reach has the settings that decide whether a server passes a try.
type reach struct {
	health       state.Health
	tls          state.ServerTLS
	proxyOut     state.ProxyHeader
	source       netip.Addr
	protocol     state.Protocol
	engine       state.Engine
	timeout      int
	hasEmergency bool // failed checks then count even with `health_all_down serve`
}

func reachOf(s *state.Service) reach {
	r := reach{
		health:       s.Health,
		tls:          s.ServerTLS,
		proxyOut:     s.ProxyOut,
		source:       s.Source,
		protocol:     s.Protocol,
		engine:       s.Engine(),
		timeout:      s.Timeout,
		hasEmergency: s.Emergency != nil && s.Health.AllDown == state.AllDownServe,
	}
	// The schedule of the checks does not affect their results.
	r.health.Interval = 0
	r.health.FastInterval = 0
	r.health.Rise = 0
	r.health.Fall = 0
	return r
}

// keepsFile reports whether a file of the settings has the same contents for both services. A file of the
// machine has, since both would read it now.
func keepsFile(old, next *state.Service, file string) bool {
	return bytes.Equal(proxy.StoredFile(old.Files, file), proxy.StoredFile(next.Files, file))
}

// An endpoint is where a server gets its clients and its checks.
type endpoint struct {
	state.Address
	port, healthPort uint16
}

func endpointOf(s *state.Service, slot int) endpoint {
	return endpoint{s.Servers[slot].Address, s.Servers[slot].Port, s.Health.PortFor(s.Configuration(slot))}
}

// shareAServer reports whether both services send clients to one and the same address and port.
func shareAServer(a, b *state.Service) bool {
	return slices.ContainsFunc(a.Servers, func(x state.Server) bool {
		return x.Usable() && slices.ContainsFunc(b.Servers, func(y state.Server) bool { return x.Address == y.Address && x.Port == y.Port })
	})
}
