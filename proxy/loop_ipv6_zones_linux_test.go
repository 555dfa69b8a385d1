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
		r := newRelay(t, state.TCP, server)
		exchange(t, r.dial(), "hello")
		r.apply(source)
		exchange(t, r.dial(), "from there, too")
	})
	t.Run("UDP", func(t *testing.T) {
		r := newRelay(t, state.UDP, server)
		newCaller(t, r.at).ask("x", "a x")
		r.apply(source)
		newCaller(t, r.at).ask("y", "a y")
	})
	t.Run("no such interface", func(t *testing.T) {
		s := newTestProxy(t, Options{}, "[fe80::1%nowhere]:9000", server)
		s.listen(filepath.Join(t.TempDir(), "front"))
		exchange(t, s.dial(), "hello")
	})
}
