package proxy

import (
	"net/netip"
	"path/filepath"
	"testing"

	"pen/state"
)

// A link-local address says where it is by the interface.
func TestServersWithALinkLocalAddress(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	near := netip.MustParseAddr("fe80::1%lo")
	addAddress(t, near.WithZone(""))
	source := state.Set{Option: state.OptSource, Value: state.Text(near.String())}
	server := on(near, "9000")
	startServer(t, server, echo)
	datagrams(t, server, called("a"))
	t.Run("TCP", func(t *testing.T) {
		s := newTestProxy(t, Options{}, server)
		exchange(t, s.dial(), "hello")
		s.apply(source)
		exchange(t, s.dial(), "from there, too")
	})
	t.Run("TCP by goroutines", func(t *testing.T) {
		s := newNetTestProxy(t, server)
		exchange(t, s.dial(), "hello")
		s.setup(source)
		exchange(t, s.dial(), "from there, too")
	})
	t.Run("UDP", func(t *testing.T) {
		s := newUDP(t, Options{}, 0, server)
		newCaller(t, s.Address("")).ask("x", "a x")
		s.apply(source)
		newCaller(t, s.Address("")).ask("y", "a y")
	})
	t.Run("UDP by goroutines", func(t *testing.T) {
		s, at := newNetUDP(t, server)
		newCaller(t, at).ask("x", "a x")
		s.setup(source)
		newCaller(t, at).ask("y", "a y")
	})
	t.Run("no such interface", func(t *testing.T) {
		s := newTestProxy(t, Options{}, "[fe80::1%nowhere]:9000", server)
		s.listen(filepath.Join(t.TempDir(), "front"))
		exchange(t, s.dial(), "hello")
	})
}
