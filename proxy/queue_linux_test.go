package proxy

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"pen/proxy/internal/backend"
	"pen/state"
)

// limitServer lets server i have so many connections, and clients that it had so many.
func limitServer(i, soft, hard int) state.Op {
	return state.SetServer{Index: i, Fields: state.FieldSoft | state.FieldHard, Server: state.Server{Soft: soft, Hard: hard}}
}

// queue makes places to wait, in which nobody waits for too long.
func (r *relay) queue(places int) {
	r.t.Helper()
	r.apply(state.Set{Option: state.OptQueue, Value: state.Int(places)}, state.Set{Option: state.OptQueueTimeout, Value: state.Int(3600_000)})
}

func (r *relay) waiting(want int64) {
	r.t.Helper()
	eventually(r.t, fmt.Sprint(want, " clients wait"), func() bool { return int64(r.front.backend.Stats().Queued) == want })
}

// wasReset fails unless the proxy has reset the connection.
func wasReset(t testing.TB, c io.Reader) {
	t.Helper()
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read = %d, %v; want a reset", n, err)
	}
}

func TestWhoComesFirstIsServedFirst(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		r.apply(limitServer(0, 1, 1))
		r.queue(3)
		clients := []duplex{r.dial()}
		exchange(t, clients[0], "served")
		for i := range 3 {
			clients = append(clients, r.dial())
			io.WriteString(clients[i+1], "x")
			r.waiting(int64(i + 1))
		}
		if v := r.front.backend.ServerStats()[0]; v.Conns != 1 || r.front.backend.Pending() != 0 {
			t.Errorf("who waits has a place at the server: %+v", v)
		}
		turnedAway(t, "127.0.0.1", clients[0].RemoteAddr().String())
		if got := r.front.backend.Stats().Refused[backend.RefusedQueueFull.String()]; got != 1 {
			t.Errorf("%d refused, want 1", got)
		}
		for i := range 3 {
			clients[i].Close()
			if _, err := io.ReadFull(clients[i+1], make([]byte, 1)); err != nil {
				t.Fatalf("client %d: %v", i+1, err)
			}
			r.waiting(int64(2 - i))
		}
	})
}

func TestWhoLeavesTheQueueGivesHisPlaceBack(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		r.apply(limitServer(0, 1, 1))
		r.queue(1)
		first := r.dial()
		exchange(t, first, "served")
		gone := r.dial()
		io.WriteString(gone, "GET / HTTP/1.1\r\n\r\n")
		r.waiting(1)
		gone.Close()
		r.waiting(0)
		next := r.dial()
		r.waiting(1)
		first.Close()
		exchange(t, next, "served")
	})
}

func TestTheQueueMovesWhenThereIsMoreRoom(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		r.apply(limitServer(0, 1, 1))
		r.queue(9)
		exchange(t, r.dial(), "served")
		second, third := r.dial(), r.dial()
		r.waiting(2)
		r.apply(limitServer(0, 2, 2))
		r.waiting(1)
		r.apply(state.Set{Option: state.OptQueue, Value: state.Int(0)}) // who waits goes on waiting
		r.apply(limitServer(0, 0, 0))
		exchange(t, second, "served")
		exchange(t, third, "served")
	})
}

func TestAWaitHasAnEnd(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		r.apply(limitServer(0, 1, 1))
		r.queue(9)
		exchange(t, r.dial(), "served")
		late := r.dial()
		r.waiting(1)
		r.apply(state.Set{Option: state.OptQueueTimeout, Value: state.Int(50)})
		wasReset(t, late)
		if got := r.front.backend.Stats().Refused[backend.RefusedQueueTimeout.String()]; got != 1 {
			t.Errorf("%d refused, want 1", got)
		}
		r.waiting(0)
	})
}

func TestAWaitEndsAtTheEmergencyServer(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.server(state.Emergency, startServer(t, loopback, name("sorry")), nil)
	s.apply(limitServer(0, 1, 1), state.Set{Option: state.OptQueue, Value: state.Int(9)}, state.Set{Option: state.OptQueueTimeout, Value: state.Int(50)})
	exchange(t, s.dial(), "served")
	if got := all(t, s.dial()); got != "sorry" {
		t.Errorf("got %q", got)
	}
	s.set(state.OptQueueTimeout, state.Int(3600_000))
	waits := s.dial()
	eventually(t, "it waits", func() bool { return s.Stats("").Queued == 1 })
	s.apply(state.SetServer{Index: 0, Fields: state.FieldState, Server: state.Server{State: state.Leave}})
	if got := all(t, waits); got != "sorry" {
		t.Errorf("no server is left: got %q", got)
	}
}

func TestAWaitWithHTTPEndsWithAnAnswer(t *testing.T) {
	s := newWeb(t, Options{}, startServer(t, loopback, mirror))
	s.apply(limitServer(0, 1, 1), state.Set{Option: state.OptQueue, Value: state.Int(1)}, state.Set{Option: state.OptQueueTimeout, Value: state.Int(100)})
	first := s.dial()
	io.WriteString(first, "GET / HTTP/1.1\r\nHost: a\r\nAuthorization: NTLM a\r\n\r\n") // so it keeps its server
	if _, err := io.ReadFull(first, make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	c := s.dial()
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || answer.StatusCode != http.StatusServiceUnavailable {
		t.Fatalf("got %+v, %v", answer, err)
	}
	defer answer.Body.Close()
	if got := all(t, answer.Body); got != "all servers are busy\n" {
		t.Errorf("got %q", got)
	}
}

func TestANodeThatStandsByLetsNobodyWait(t *testing.T) {
	for _, heads := range []bool{false, true} {
		s := newUnstartedProxy(t, Options{}, 0, startServer(t, loopback, echo))
		s.apply(limitServer(0, 1, 1), state.Set{Option: state.OptQueue, Value: state.Int(9)}, state.Set{Option: state.OptHTTP, Value: state.Bool(heads)})
		s.start()
		first, second := s.dial(), s.dial()
		io.WriteString(first, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		io.WriteString(second, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		eventually(t, "one waits", func() bool { return s.Stats("").Queued == 1 })
		s.SetMode(Standby)
		if st := s.Stats(""); st.Queued != 0 || s.Servers("")[0].Conns != 0 {
			t.Errorf("got %+v", st)
		}
	}
}

func TestTheQueueOfAServiceThatIsGone(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.apply(state.AddService{Service: "web"}, state.Set{Service: "web", Option: state.OptListen, Value: state.Bind(listenOn("127.0.0.1:0"))},
		state.Set{Service: "web", Option: state.OptQueue, Value: state.Int(9)})
	s.server(0, startServer(t, loopback, echo), func(o *state.SetServer) {
		o.Service, o.Fields, o.Server.Soft = "web", o.Fields|state.FieldSoft, 1
	})
	first := dial(t, s.Address("web"))
	exchange(t, first, "served")
	second := dial(t, s.Address("web"))
	eventually(t, "one waits", func() bool { return s.Stats("web").Queued == 1 })
	s.apply(state.RemoveService{Service: "web"})
	wasReset(t, second)
	exchange(t, first, "still here")
}

// TestNobodyHasMoreThanHisServerMay: many short connections, and a few places.
func TestNobodyHasMoreThanHisServerMay(t *testing.T) {
	var now, most atomic.Int64
	serve := func(c duplex) {
		n := now.Add(1)
		for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
		}
		io.ReadFull(c, make([]byte, 1))
		now.Add(-1)
		io.WriteString(c, "y")
	}
	s := newTestProxy(t, Options{Loops: 2}, startServer(t, loopback, serve), startServer(t, loopback, serve))
	s.apply(limitServer(0, 2, 2), limitServer(1, 2, 2), state.Set{Option: state.OptQueue, Value: state.Int(100)})
	var wg sync.WaitGroup
	var served atomic.Int64
	for range 20 {
		wg.Go(func() {
			for range 20 {
				c := s.dial()
				io.WriteString(c, "x")
				if b, err := io.ReadAll(c); err == nil && string(b) == "y" {
					served.Add(1)
				}
				c.Close()
			}
		})
	}
	wg.Wait()
	if served.Load() != 400 || most.Load() > 4 {
		t.Errorf("%d of 400 were served, %d at once", served.Load(), most.Load())
	}
	eventually(t, "no place is taken", func() bool {
		v := s.Servers("")
		return v[0].Conns == 0 && v[1].Conns == 0 && s.Stats("").Queued == 0
	})
}

func TestAWaitWithTLS(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	s.apply(limitServer(0, 1, 1), state.Set{Option: state.OptQueue, Value: state.Int(9)}, state.Set{Option: state.OptQueueTimeout, Value: state.Int(3600_000)})
	waiting := func(n int) {
		t.Helper()
		eventually(t, fmt.Sprint(n, " wait"), func() bool { return s.Stats("").Queued == n })
	}
	first := s.connect(s.client())
	exchange(t, first, "served")
	gone := s.connect(s.client())
	io.WriteString(gone, "never read")
	waiting(1)
	second := s.connect(s.client())
	waiting(2)
	gone.Close()
	waiting(1)
	first.Close()
	exchange(t, second, "served")
	exchange(t, second, "and again")
}
