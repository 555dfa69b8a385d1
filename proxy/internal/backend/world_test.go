package backend

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/proxy/internal/acl"
	"pen/state"
)

// world is a service with a real state machine behind it and no network: the
// test says what becomes of each connect.
type world struct {
	t       testing.TB
	mu      sync.Mutex // one proposal at a time; guards lag
	lag     bool       // views are not passed on
	machine *state.Machine
	*Service
	now  state.Time
	down map[int]bool // servers that refuse
}

// newWorld makes a service with n servers.
func newWorld(t testing.TB, n int) *world {
	w := &world{t: t, machine: state.New(), now: state.At(time.Now()), down: map[int]bool{}}
	w.Service = New(w.machine.View().Service(""), Options{Propose: w.proposed})
	for i := range n {
		w.server(i, func(*state.Server) {}, 0)
	}
	w.refresh()
	return w
}

// refresh passes the view on to the service.
func (w *world) refresh() {
	view := w.machine.View()
	var l *acl.Lists
	if cfg := w.config.Load(); cfg != nil {
		l = cfg.acls
	}
	w.Configure(view, view.Service(""), l.Compile(view, nil))
}

func (w *world) proposed(_ context.Context, c state.Command) (state.Result, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.machine.Apply(c)
	if !w.lag {
		w.refresh()
	}
	return r, nil
}

// late keeps views from the service, or no longer.
func (w *world) late(lag bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lag = lag; !lag {
		w.refresh()
	}
}

func (w *world) apply(ops ...state.Op) {
	w.t.Helper()
	if r, _ := w.proposed(context.Background(), state.Command{Time: w.now, Ops: ops}); r.Err != nil {
		w.t.Fatal(r.Err)
	}
}

func (w *world) set(o state.Option, v state.Value) {
	w.t.Helper()
	w.apply(state.Set{Option: o, Value: v})
}

// server makes or changes server i, whose address follows from its number.
func (w *world) server(i int, change func(*state.Server), fields state.ServerFields) {
	w.t.Helper()
	ip := netip.AddrFrom4([4]byte{10, 0, 1, byte(i + 10)})
	srv := state.Server{Host: ip.String(), IP: ip, Port: 80}
	change(&srv)
	w.apply(state.SetServer{Index: i, Fields: state.FieldAddress | state.FieldPort | fields, Server: srv})
}

func (w *world) limits(i, soft, hard int) {
	w.t.Helper()
	w.server(i, func(srv *state.Server) { srv.Soft, srv.Hard = soft, hard }, state.FieldSoft|state.FieldHard)
}

func (w *world) deny(list int, addr string) {
	w.t.Helper()
	w.apply(state.AppendACL{List: list, Entry: state.ACLEntry{Addr: netip.MustParseAddr(addr)}})
}

var errRefused = errors.New("connection refused")

// connect is one client's connection. It returns the names of the servers that
// were tried, the last of which it has, or "-" at the end if it has none.
func (w *world) connect(client string) (string, *Server) {
	addr, _ := netip.ParseAddr(client)
	var tried []string
	sel := w.Select(addr, 4711, w.now)
	for range 100 {
		v, ok := w.NextNow(&sel, addr, w.now)
		if !ok {
			return strings.Join(append(tried, "-"), " "), nil
		}
		tried = append(tried, serverName(v.index))
		w.Connecting(&sel, v, addr, w.now)
		if !w.down[v.index] {
			w.Connected(v, w.now)
			return strings.Join(tried, " "), v
		}
		w.Failed(v, errRefused, w.now)
	}
	w.t.Fatalf("no end: %v", tried)
	return "", nil
}

func serverName(i int) string {
	switch i {
	case state.Emergency:
		return "emergency"
	case state.Abuse:
		return "abuse"
	case state.None:
		return "none"
	}
	return string(rune('A' + i))
}

// visits connects and closes at once, and fails the test if another server than
// the wanted is met.
func (w *world) visits(client, want string) {
	w.t.Helper()
	got, v := w.connect(client)
	if v != nil {
		w.Release(v)
	}
	if got != want {
		w.t.Errorf("%s: got %q, want %q", client, got, want)
	}
}

// holds connects and stays.
func (w *world) holds(client, want string) *Server {
	w.t.Helper()
	got, v := w.connect(client)
	if got != want {
		w.t.Errorf("%s: got %q, want %q", client, got, want)
	}
	return v
}

func (w *world) special(i int) {
	w.server(i, func(*state.Server) {}, 0)
}

func clientN(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)})
}

func present() state.Time { return state.At(time.Now()) }
