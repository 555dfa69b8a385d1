package streams

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/rig"
)

func serve(t *testing.T, how func(*Server, net.Listener)) (*Server, string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{}
	how(s, ln)
	t.Cleanup(s.Close)
	return s, ln.Addr().String()
}

// tampering dials connections whose bytes can be altered from some moment on.
type tampering struct {
	read, write atomic.Pointer[func([]byte) []byte]
}

type tampered struct {
	net.Conn
	by *tampering
}

func (m *tampering) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, address)
	return tampered{c, m}, err
}

func (c tampered) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if alter := c.by.read.Load(); alter != nil && n > 0 {
		n = copy(b, (*alter)(b[:n]))
	}
	return n, err
}

func (c tampered) Write(b []byte) (int, error) {
	sent := b
	if alter := c.by.write.Load(); alter != nil {
		sent = (*alter)(bytes.Clone(b))
	}
	_, err := c.Conn.Write(sent)
	return len(b), err
}

func open(t *testing.T, dial Dialer, specs ...Spec) *Set {
	t.Helper()
	set, err := Open(t.Context(), dial, specs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(set.Close)
	return set
}

func TestIntactUntilTheServerEnds(t *testing.T) {
	plain, plainAddr := serve(t, (*Server).Serve)
	web, webAddr := serve(t, (*Server).ServeWeb)
	var specs []Spec
	for kind := range Upload + 1 {
		specs = append(specs, Spec{Kind: kind, Count: 2, Addr: plainAddr}, Spec{Kind: kind, Count: 1, Addr: webAddr, WebSocket: true})
	}
	set := open(t, new(net.Dialer).DialContext, specs...)
	if r := set.Check(t.Context()); r.Intact != 12 || len(r.Stalls) != 9 || r.Bytes < 6*16<<10 {
		t.Fatalf("got %+v, want 12 intact, 9 of them busy", r)
	}
	plain.Close()
	web.Close()
	// What was under way may still count as a sign of life.
	for reset := 0; reset < 12; {
		r := set.Check(t.Context())
		if reset += r.Count(Reset); r.Count(Reset) != len(r.Failures) {
			t.Fatal(r.Err())
		}
	}
}

func TestFaultsAreNoticed(t *testing.T) {
	flip := func(b []byte) []byte { b[len(b)-1] ^= 1; return b }
	drop := func([]byte) []byte { return nil }
	for name, c := range map[string]struct {
		kind        Kind
		read, write func([]byte) []byte
		want        Cause
		atServer    int
	}{
		"a bit of a download":  {kind: Download, read: flip, want: Corrupted},
		"a bit of an answer":   {kind: Idle, read: flip, want: Corrupted},
		"a bit of a request":   {kind: Exchange, write: flip, want: Corrupted, atServer: 1},
		"a bit of an upload":   {kind: Upload, write: flip, want: Corrupted, atServer: 1},
		"a byte is missing":    {kind: Download, read: func(b []byte) []byte { return b[min(1, len(b)-1):] }, want: Corrupted},
		"nothing gets through": {kind: Idle, write: drop, want: Hung},
	} {
		t.Run(name, func(t *testing.T) {
			server, addr := serve(t, (*Server).Serve)
			var m tampering
			set := open(t, m.dial, Spec{Kind: c.kind, Count: 1, Addr: addr})
			if c.read != nil {
				m.read.Store(&c.read)
			} else {
				m.write.Store(&c.write)
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.want == Hung {
				cancel()
			}
			r := set.Check(ctx)
			for r.Intact > 0 {
				r = set.Check(ctx)
			}
			if r.Count(c.want) != 1 || server.Corrupted() != c.atServer {
				t.Fatalf("got %v and %d at the server, want %v and %d", r.Err(), server.Corrupted(), c.want, c.atServer)
			}
			m.read.Store(nil)
			m.write.Store(nil)
			if err := errors.Join(set.Reopen(t.Context()), set.Check(t.Context()).Err()); err != nil {
				t.Errorf("after Reopen: %v", err)
			}
		})
	}
}

func TestStall(t *testing.T) {
	const delay = 30 * time.Millisecond
	_, addr := serve(t, (*Server).Serve)
	var m tampering
	set := open(t, m.dial, Spec{Kind: Exchange, Count: 1, Addr: addr})
	slow := func(b []byte) []byte { time.Sleep(delay); return b }
	m.write.Store(&slow)
	if got := set.Check(t.Context()).Stall(1); got < delay {
		t.Errorf("got %v, want at least %v", got, delay)
	}
}

func TestArrivals(t *testing.T) {
	_, addr := serve(t, (*Server).Serve)
	dial := new(net.Dialer).DialContext
	if r := Arrive(dial, Spec{Count: 100, Addr: addr}, time.Minute).Stop(); r.Intact == 0 || r.Err() != nil {
		t.Errorf("with a server: got %+v", r)
	}
	if r := Arrive(dial, Spec{Count: 100, Addr: rig.ReservedAddr(t)}, time.Minute).Stop(); r.Intact > 0 || r.Count(Refused) == 0 {
		t.Errorf("without one: got %+v", r)
	}
}
