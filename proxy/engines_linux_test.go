package proxy

import (
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

// A testEngine is an engine that the scenarios of this package run on.
type testEngine struct {
	name string
	// choose makes a Proxy that has not started carry its streams on this engine.
	choose func(*testProxy)
	// newRelay starts the engine with its own listener, as on the systems that it serves alone.
	newRelay func(t *testing.T, protocol state.Protocol, servers ...string) *relay
}

// testEngines is the only list of engines. A new engine adds its row, and so gets every scenario.
var testEngines = []testEngine{
	{"loops", func(*testProxy) {}, newLoopRelay},
	{"goroutines", func(s *testProxy) { s.engine.noLoops = true }, newNetRelay},
}

// eachEngine runs a test on every engine, one after the other.
func eachEngine(t *testing.T, test func(*testing.T, testEngine)) {
	for _, e := range testEngines {
		t.Run(e.name, func(t *testing.T) { test(t, e) })
	}
}

// enginesSideBySide runs every variant of a test on every engine, all at once. Without variants,
// there is one: "".
func enginesSideBySide(t *testing.T, test func(t *testing.T, e testEngine, variant string), variants ...string) {
	t.Helper()
	if len(variants) == 0 {
		variants = []string{""}
	}
	var names []string
	runs := map[string]func(*testing.T){}
	for _, e := range testEngines {
		for _, variant := range variants {
			name := strings.TrimSpace(e.name + " " + variant)
			names, runs[name] = append(names, name), func(t *testing.T) { test(t, e, variant) }
		}
	}
	sideBySide(t, names, func(t *testing.T, name string) { runs[name](t) })
}

// newProxy is newUnstartedProxy on this engine.
func (e testEngine) newProxy(t testing.TB, opts Options, conns int, servers ...string) *testProxy {
	t.Helper()
	s := newUnstartedProxy(t, opts, conns, servers...)
	e.choose(s)
	return s
}

// relay is one service on a running engine, with what every engine offers even without a Proxy.
type relay struct {
	t        *testing.T
	at       string // where it listens
	front    *frontend
	apply    func(...state.Op)
	setHooks func(Hooks)
	close    func(slot int)
	stop     func()
}

func newLoopRelay(t *testing.T, protocol state.Protocol, servers ...string) *relay {
	s := newUnstartedProxy(t, Options{}, 0, servers...)
	s.apply(state.SetLevel{Level: 2}, state.Set{Option: state.OptProtocol, Value: state.Int(int(protocol))})
	s.start()
	return &relay{
		t: t, at: s.Address(""), front: s.frontend(""), apply: s.apply, setHooks: s.SetHooks,
		close: func(slot int) { s.CloseConnection("", slot) }, stop: func() { s.stop() },
	}
}

func newNetRelay(t *testing.T, protocol state.Protocol, servers ...string) *relay {
	var s *netTestProxy
	var at string
	if protocol == state.UDP {
		s, at = newNetUDP(t, servers...)
	} else {
		s = newNetTestProxy(t, servers...)
		at = s.at.String()
	}
	s.setup(state.SetLevel{Level: 2})
	return &relay{
		t: t, at: at, front: s.front, apply: s.setup, setHooks: func(h Hooks) { s.engine.hooks.Store(&h) },
		close: func(slot int) { endConns(s.engine, s.front, inSlot(slot)) }, stop: s.stop,
	}
}

// eachWay runs a test of streams on a relay of every engine, all at once. The servers are made anew
// for each.
func eachWay(t *testing.T, servers func(t *testing.T) []string, test func(*testing.T, *relay)) {
	enginesSideBySide(t, func(t *testing.T, e testEngine, _ string) { test(t, e.newRelay(t, state.TCP, servers(t)...)) })
}

func (r *relay) dial() duplex { return dial(r.t, r.at) }

// clients returns the addresses in the affinity table.
func (r *relay) clients() (all []netip.Addr) {
	for c := range r.front.backend.Affinity().All(present()) {
		all = append(all, c.Client)
	}
	return all
}
