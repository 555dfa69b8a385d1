package proxy

import (
	"net/netip"
	"testing"

	"pen/state"
)

// relay is one service on a running proxy.
type relay struct {
	t        *testing.T
	at       string // where it listens
	front    *frontend
	apply    func(...state.Op)
	setHooks func(Hooks)
	close    func(slot int)
	stop     func()
}

func newRelay(t *testing.T, protocol state.Protocol, servers ...string) *relay {
	s := newUnstartedProxy(t, Options{}, 0, servers...)
	s.apply(state.SetLevel{Level: 2}, state.Set{Option: state.OptProtocol, Value: state.Int(int(protocol))})
	s.start()
	return &relay{
		t: t, at: s.Address(""), front: s.frontend(""), apply: s.apply, setHooks: s.SetHooks,
		close: func(slot int) { s.CloseConnection("", slot) }, stop: func() { s.stop() },
	}
}

func (r *relay) dial() duplex { return dial(r.t, r.at) }

// clients returns the addresses in the affinity table.
func (r *relay) clients() (all []netip.Addr) {
	for c := range r.front.backend.Affinity().All(present()) {
		all = append(all, c.Client)
	}
	return all
}

// withRelay runs a test of streams on a relay.
func withRelay(t *testing.T, servers func(t *testing.T) []string, test func(*testing.T, *relay)) {
	test(t, newRelay(t, state.TCP, servers(t)...))
}
