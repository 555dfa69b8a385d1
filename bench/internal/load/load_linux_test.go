package load

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var loopback = netip.MustParseAddr("127.64.0.0")

func startServer(t *testing.T, s Shape, h http.HandlerFunc) netip.AddrPort {
	server := httptest.NewUnstartedServer(h)
	if server.EnableHTTP2 = s.Protocol != HTTP; s.TLS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).AddrPort()
}

func TestProxiesGetTheWorkThatIsCounted(t *testing.T) {
	for name, s := range map[string]Shape{
		"slices":          {Volleys: 2, Each: 3},
		"new connections": {Volleys: 1, Each: 1, Life: 1},
		"rate":            {Rate: 2000, Browser: true},
		"HTTP/2":          {Protocol: HTTP2, TLS: true, Volleys: 2, Each: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s.Workers, s.Sources = 10, 4
			var got [2]atomic.Int64
			var proxies []netip.AddrPort
			for i := range got {
				proxies = append(proxies, startServer(t, s, func(http.ResponseWriter, *http.Request) { got[i].Add(1) }))
			}
			c, err := Connect(s, loopback, proxies)
			if err != nil {
				t.Fatal(err)
			}
			n, err := c.Run(10 * time.Millisecond)
			if want := int64(n + s.Workers); err != nil || n == 0 || got[0].Load() != want || got[1].Load() != want {
				t.Errorf("got %d and %d requests, %v; want %d each", got[0].Load(), got[1].Load(), err, want)
			}
		})
	}
}

func TestWrongAnswersAreErrors(t *testing.T) {
	refuse := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
	mirror := func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) }
	for name, c := range map[string]struct {
		shape   Shape
		handler http.HandlerFunc
	}{
		"status":         {Shape{}, refuse},
		"length":         {Shape{Down: 5}, mirror},
		"HTTP/2, status": {Shape{Protocol: HTTP2, TLS: true}, refuse},
		"HTTP/2, length": {Shape{Protocol: HTTP2, TLS: true, Down: 5}, mirror},
		"no gRPC status": {Shape{Protocol: GRPC, TLS: true}, mirror},
	} {
		c.shape.Workers, c.shape.Sources = 1, 1
		_, err := Connect(c.shape, loopback, []netip.AddrPort{startServer(t, c.shape, c.handler)})
		if err == nil || !strings.Contains(err.Error(), "wrong answer") {
			t.Errorf("%s: got %v, want a wrong answer", name, err)
		}
	}
}

func TestStallCountsForEveryRequestThatItDelays(t *testing.T) {
	const stall, run = 50 * time.Millisecond, 10 * time.Millisecond
	s := Shape{Rate: 1000, Workers: 1, Sources: 1}
	var requests atomic.Int64
	p, err := NewProbe(s, loopback, startServer(t, s, func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 { // the first that is timed
			time.Sleep(stall)
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	if took, err := p.Run(run); err != nil || len(took) != 10 || slices.Min(took) < stall-run {
		t.Errorf("got %v, %v; want ten times of at least %v", took, err, stall-run)
	}
}

func TestCrowdUploadsAndNoticesClosedConnections(t *testing.T) {
	for _, s := range []Shape{{}, {Protocol: HTTP2, TLS: true}} {
		s.Workers, s.Sources = 3, 1
		var uploaded atomic.Int64
		c := NewCrowd(s, loopback, startServer(t, s, func(_ http.ResponseWriter, r *http.Request) {
			n, _ := io.Copy(io.Discard, r.Body)
			uploaded.Add(n)
		}))
		if err := errors.Join(c.Operate(0), c.Operate(100)); err != nil || uploaded.Load() != 300 {
			t.Errorf("%+v: got %d bytes, %v; want 300", s, uploaded.Load(), err)
		}
		c.Close()
		if err := c.Operate(0); err == nil {
			t.Errorf("%+v: got no error for the new connections", s)
		}
	}
}
