package load

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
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
