package proxy

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"pen/state"
)

// TestWhatIsInTheWayOfAClient: who asks gets the reason that the next connection meets, and who met
// one last is remembered.
func TestWhatIsInTheWayOfAClient(t *testing.T) {
	client := netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		name    string
		set     func(*testProxy)
		want    string // what is in its way
		refused string // why it was turned away; empty: it waits
	}{
		{"nothing", func(*testProxy) {}, "", ""},
		{"an access list", func(s *testProxy) {
			s.apply(state.AppendACL{List: 1, Entry: state.ACLEntry{Addr: client, Mask: netip.MustParseAddr("255.255.255.255")}})
			s.set(state.OptClientACL, state.Int(1))
		}, "denied", "denied"},
		{"its limit", func(s *testProxy) {
			s.set(state.OptClientConnMax, state.Int(1))
			exchange(t, s.dial(), "hello")
		}, "client_conn_max", "client_conn_max"},
		{"servers without a place", func(s *testProxy) {
			s.apply(state.SetServer{Index: 0, Fields: state.FieldSoft, Server: state.Server{Soft: 1}})
			exchange(t, s.dial(), "hello")
		}, "servers_full", "no_server"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
			c.set(s)
			began := time.Now().Truncate(time.Microsecond)
			if w, _ := s.FindClient("", client); w.Refusal != c.want || w.Refused.Reason != "" {
				t.Errorf("got %q and %+v, want %q and nothing", w.Refusal, w.Refused, c.want)
			}
			if c.refused == "" {
				return
			}
			if one, err := net.Dial("tcp", s.Address("")); err == nil {
				_ = one.SetDeadline(time.Now().Add(10 * time.Second))
				_, _ = one.Read(make([]byte, 1)) // until it is closed
				one.Close()
			}
			w, _ := s.FindClient("", client)
			if got := w.Refused; got.Reason != c.refused || got.Client != client || got.At.Before(began) {
				t.Errorf("turned away: got %+v", got)
			}
			all := s.Refusals("")
			if len(all) != 1 || all[0].Reason != c.refused || all[0].Count != 1 || all[0].Client != client {
				t.Errorf("all: got %+v", all)
			}
		})
	}
}
