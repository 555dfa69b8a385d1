package doctor

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"pen/state"
)

// Such a server may redirect plain requests, which must not look as if it expected no TLS.
func TestServerThatShowsACertificateIsNotTriedWithoutTLS(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		var connections atomic.Int32
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MaxVersion: version}
		server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
			if s == http.StateNew {
				connections.Add(1)
			}
		}
		server.StartTLS()
		t.Cleanup(server.Close)
		at := netip.MustParseAddrPort(server.Listener.Addr().String())
		var s state.Service
		var v state.Server
		s.ServerTLS.Mode, v.IP, v.Port = state.ServerTLSVerify, at.Addr(), at.Port()
		if what, _ := ProtocolMismatch(t.Context(), &s, &v); what != "" || connections.Load() != 1 {
			t.Errorf("%s: %q after %d connections, want no finding after one", tls.VersionName(version), what, connections.Load())
		}
	}
}

// Both servers close at a request without the site's name, as nginx does with `return 444`.
func TestAnErrorPageIsNoSignOfAPROXYHeader(t *testing.T) {
	for _, c := range []struct {
		name    string
		answers func(firstLine string) bool
		want    string
	}{
		{"it hides 400 behind 404", func(line string) bool { return !strings.HasPrefix(line, "GET ") }, ""},
		{"it reads the header", func(line string) bool { return strings.HasPrefix(line, "PROXY ") }, "expects a PROXY header"},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				if line, _ := bufio.NewReader(io.LimitReader(conn, 100)).ReadString('\n'); c.answers(line) {
					io.WriteString(conn, "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n")
				}
				conn.(*net.TCPConn).CloseWrite()
				io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		at := netip.MustParseAddrPort(l.Addr().String())
		var v state.Server
		v.IP, v.Port = at.Addr(), at.Port()
		if got, _ := ProtocolMismatch(t.Context(), &state.Service{}, &v); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
