package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/state"
)

// One change takes a server from a service, and sends that service's clients after it.
func TestNoClientMeetsHalfOfAChange(t *testing.T) {
	t.Run("port", func(t *testing.T) {
		s, at := newTestProxy(t, Options{Loops: 2}), refusing(t)
		s.listen(at)
		s.moveServerUnderLoad(t, "http", func(from, to string) []state.Op {
			return []state.Op{
				state.Set{Service: from, Option: state.OptListen, Value: state.Bind(state.Listen{})},
				state.Set{Service: to, Option: state.OptListen, Value: state.Bind(listenOn(at))},
			}
		})
	})
	route := func(_, to string) []state.Op { return []state.Op{state.SetRoute{Pattern: "a.test", To: to}} }
	t.Run("HTTP route", func(t *testing.T) { newWeb(t, Options{Loops: 2}).moveServerUnderLoad(t, "http", route) })
	t.Run("TLS route", func(t *testing.T) { newSafe(t, Options{Loops: 2}).moveServerUnderLoad(t, "https", route) })
}

// moveServerUnderLoad moves the only server to another service and back, together with the
// operations that redirect returns. No request may fail meanwhile.
func (s *testProxy) moveServerUnderLoad(t *testing.T, scheme string, redirect func(from, to string) []state.Op) {
	at := webServer(t, func(http.ResponseWriter, *http.Request) {})[0]
	s.server(0, at, nil)
	for i := range 50 { // these make a change take longer
		s.apply(state.AddService{Service: fmt.Sprint("idle", i)})
	}
	s.apply(state.AddService{Service: "other"})

	entry := s.Address("")
	client := &http.Client{Timeout: hangs, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", entry) },
	}}
	var sent atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 8 {
		clients.Go(func() {
			for ; ctx.Err() == nil; sent.Add(1) {
				if r, err := client.Get(scheme + "://a.test/"); err != nil {
					t.Error(err)
				} else if r.Body.Close(); r.StatusCode != http.StatusOK {
					t.Errorf("status %d, want 200", r.StatusCode)
				}
			}
		})
	}
	server := s.machine.View().Service("").Servers[0]
	from, to := "", "other"
	for range 60 {
		before := sent.Load()
		eventually(t, "a request", func() bool { return sent.Load() > before })
		s.apply(append(redirect(from, to), state.RemoveServer{Service: from},
			state.SetServer{Service: to, Fields: state.FieldAddress | state.FieldPort, Server: server})...)
		from, to = to, from
	}
}

func TestFrozenLoopsAnswerOnlyCalls(t *testing.T) {
	s := newTestProxy(t, Options{Loops: 2}, startServer(t, loopback, echo))
	exchange(t, s.dial(), "the loops run")
	thaw := s.engine.freeze(2 * hangs)
	c := s.dial()
	for range 10 {
		s.engine.onAllLoops(func(*loop) {})
	}
	if got := s.frontend("").accepted.Load(); got != 1 {
		t.Errorf("%d clients accepted, want only the one before the freeze", got)
	}
	thaw()
	exchange(t, c, "thawed")
}

// A change may wait for a stalled disk. Clients must not.
func TestAFreezeEndsByItself(t *testing.T) {
	s := newTestProxy(t, Options{Loops: 2}, startServer(t, loopback, echo))
	c := s.dial()
	exchange(t, c, "the loops run")
	defer s.engine.freeze(20 * time.Millisecond)()
	exchange(t, c, "and again")
}
