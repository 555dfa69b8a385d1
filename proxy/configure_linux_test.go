package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"pen/proxy/internal/certs"
	"pen/state"
)

// One change takes a server from a service, and sends that service's clients after it.
func TestNoClientMeetsHalfOfAChange(t *testing.T) {
	port := func(t *testing.T, s *testProxy, scheme string) {
		at, settings := refusing(t), s.machine.View().Service("").Settings
		s.listen(at)
		s.moveServerUnderLoad(t, scheme, func(from, to string) (ops []state.Op) {
			for _, o := range []state.Option{state.OptHTTP, state.OptTLSCertificate} {
				ops = append(ops, state.Set{Service: from, Option: o, Value: new(state.Settings).Get(o)}, state.Set{Service: to, Option: o, Value: settings.Get(o)})
			}
			return append(ops,
				state.Set{Service: from, Option: state.OptListen, Value: state.Bind(state.Listen{})},
				state.Set{Service: to, Option: state.OptListen, Value: state.Bind(listenOn(at))})
		})
	}
	t.Run("port", func(t *testing.T) { port(t, newTestProxy(t, Options{Loops: 2}), "http") })
	t.Run("HTTP port", func(t *testing.T) { port(t, newWeb(t, Options{Loops: 2}), "http") })
	t.Run("TLS port", func(t *testing.T) { port(t, newSafe(t, Options{Loops: 2}).testProxy, "https") })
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

// A change may wait for a stalled disk. Meanwhile clients are served, and see nothing of it.
func TestNoClientMeetsHalfOfASlowChange(t *testing.T) {
	s := newWeb(t, Options{Loops: 2})
	entry, stalls := s.Address(""), 0
	s.Proxy.mu.Lock()
	s.files.serverTLS.Load = func(serverTLSKey) (*certs.Client, error) {
		stalls++
		c := dial(t, entry)
		defer c.Close()
		io.WriteString(c, "GET / HTTP/1.0\r\nHost: a.test\r\n\r\n")
		if got := all(t, c); !strings.Contains(got, " 200 ") {
			t.Errorf("while a file is read: %q, want status 200", got)
		}
		return &certs.Client{}, nil
	}
	s.Proxy.mu.Unlock()
	changes := 0
	s.moveServerUnderLoad(t, "http", func(_, to string) []state.Op {
		changes++
		return []state.Op{
			state.SetRoute{Pattern: "a.test", To: to},
			state.Set{Service: "idle9", Option: state.OptServerTLS, Value: state.Int(int(state.ServerTLSInsecure))},
			state.Set{Service: "idle9", Option: state.OptServerTLSName, Value: state.Text(fmt.Sprint("name", changes))},
		}
	})
	if stalls != changes {
		t.Errorf("%d of %d changes read a file, want all", stalls, changes)
	}
	t.Log("longest pause:", s.LongestPause())
}

func TestOnlySettingsPauseTheLoops(t *testing.T) {
	s := newTestProxy(t, Options{Loops: 2}, refusing(t), startServer(t, loopback, echo))
	s.set(state.OptRoundRobin, state.Bool(true))
	s.engine.longestPause.Store(0)
	eventually(t, "a failure in the state", func() bool {
		c := s.dial()
		defer c.Close()
		exchange(t, c, "hello")
		return s.machine.View().Service("").Servers[0].FailedAt != 0
	})
	s.apply(banOps("192.0.2.1/32", state.Forever)...)
	if d := s.LongestPause(); d != 0 {
		t.Errorf("a failure and a ban paused the loops for %v", d)
	}
	for _, op := range []state.Op{
		state.Set{Option: state.OptTimeout, Value: state.Int(9)},
		state.AppendACL{List: 1, Entry: state.ACLEntry{Addr: local4}},
		state.RemoveServer{Index: 1},
	} {
		if s.apply(op); s.engine.longestPause.Swap(0) == 0 {
			t.Errorf("%v was published without a pause", op)
		}
	}
}
