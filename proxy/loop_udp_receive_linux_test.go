package proxy

import (
	"net/netip"
	"testing"

	"pen/proxy/internal/sock"
)

func TestWhatIsAFlood(t *testing.T) {
	const full = sock.BatchSize
	var flood floodState
	for _, step := range []struct {
		name    string
		n, lost int
		want    bool
	}{
		{"an overflow during a pause", full, 5000, false},
		{"the loop gains on the senders", full, 3, false},
		{"the senders are faster", full, 2 * full, true},
		{"pen's drops have made room", full, 0, true},
		{"the socket is empty", 5, 0, false},
		{"a burst just afterwards", full, 0, false},
	} {
		if flood.noteBatch(step.n, step.lost); flood.flooded != step.want {
			t.Errorf("%s: flooded: %t, want %t", step.name, flood.flooded, step.want)
		}
	}
}

// Each datagram that has found room in the socket gets its flow, even if the socket was full.
func TestBurstOfNewClientsIsServedWhole(t *testing.T) {
	needNativeSockets(t)
	const clients = 5000
	s := newUDP(t, Options{}, 200, datagrams(t, loopback, func(string) []string { return nil }))
	eventually(t, "the loop runs", func() bool { return len(s.engine.runningLoops()) > 0 })
	release, data := s.busy(), string(make([]byte, 1200))
	for i := range clients {
		c := s.callFrom(netip.AddrFrom4([4]byte{127, 6, byte(i >> 8), byte(i)}).String())
		c.say(data)
		c.Close()
	}
	release()
	eventually(t, "each has a flow, or has found the socket full", func() bool {
		st := s.Stats("")
		return st.Accepted+st.Overruns == clients
	})
}
