package proxy

import (
	"net/netip"
	"testing"

	"pen/state"
)

func TestRemovingAnAddressResetsItsConnections(t *testing.T) {
	for name, c := range map[string]struct {
		listen, source string
		mode           Mode
	}{
		"of the client":         {local4.String(), "127.0.0.1", Serving},
		"towards the server":    {"127.0.0.1", local4.String(), Serving},
		"while the node drains": {local4.String(), "127.0.0.1", Draining},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestProxy(t, Options{Virtual: []netip.Addr{local4, away4}}, startServer(t, loopback, echo))
			s.listen(c.listen + ":0")
			s.set(state.OptSource, state.Text(c.source))
			client := s.dial()
			defer client.Close()
			exchange(t, client, "before")
			s.SetMode(c.mode)

			s.setLocal(Local{Virtual: []netip.Addr{local4}})
			exchange(t, client, "without another address")

			s.setLocal(Local{Virtual: nil})
			awaitReset(t, client)
			if n := s.ConnsLeft(); n != 0 {
				t.Errorf("%d connections are left, want 0", n)
			}
		})
	}
}
