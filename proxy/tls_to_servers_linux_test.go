package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// verify has a service talk TLS to servers that an authority knows as inner.test.
func (s *testProxy) verify(service string, root *certtest.Cert) {
	s.t.Helper()
	s.apply(state.SetLevel{Level: 3},
		state.Set{Service: service, Option: state.OptServerTLS, Value: state.Int(int(state.ServerTLSVerify))},
		state.Set{Service: service, Option: state.OptServerTLSName, Value: state.Text("inner.test")},
		state.Set{Service: service, Option: state.OptServerTLSCAFile, Value: state.Text(certtest.WriteFile(s.t, s.t.TempDir(), "ca.pem", root.PEM()))})
}

func answerOK(c *tls.Conn) {
	for in := bufio.NewReader(c); ; {
		if _, err := http.ReadRequest(in); err != nil {
			return
		}
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
	}
}

func TestTLSToServersCarriesStreamsAndTheirEnds(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	s := newTestProxy(t, Options{}, tlsBackend(t, root.Issue("inner.test"), echoTLS))
	s.verify("", root)
	c, data := s.dial(), random(3<<20)
	go func() {
		c.Write(data)
		c.CloseWrite()
	}()
	if got := all(t, c); got != string(data) {
		t.Errorf("%d bytes came back, want the %d that were sent", len(got), len(data))
	}
}

func TestServersThatFailTheHandshakeGetNothing(t *testing.T) {
	root, stranger := certtest.NewAuthority(t, "root", nil), certtest.NewAuthority(t, "stranger", nil)
	never := func(*tls.Conn) { t.Error("a server with a bad certificate came through the handshake") }
	s := newWeb(t, Options{}, tlsBackend(t, stranger.Issue("inner.test"), never), tlsBackend(t, root.Issue("other.test"), never),
		site(t, "plain"), tlsBackend(t, root.Issue("inner.test"), answerOK))
	s.verify("", root)
	s.answers("x/", 200)
	s.set(state.OptHealthInterval, state.Int(50))
	for _, check := range []string{"http /", "https /", "tcp"} {
		s.set(state.OptHealth, state.Text(check))
		for i, want := range []string{"unknown authority", "not for inner.test", "speaks no TLS"} {
			eventually(t, check+": "+want, func() bool { return strings.Contains(s.Servers("")[i].Down.Reason, want) })
		}
		before := s.Servers("")[3].Checks
		eventually(t, check+" passed", func() bool {
			passed, _ := s.LastCheck("", 3)
			return s.Servers("")[3].Checks > before+2 && passed
		})
	}
}

func TestInsecureAcceptsAnyCertificateAndPassesALPNOn(t *testing.T) {
	s := newSafe(t, Options{}, tlsBackend(t, certtest.NewAuthority(t, "self", nil), func(c *tls.Conn) {
		fmt.Fprint(c, c.ConnectionState().ServerName, " ", c.ConnectionState().NegotiatedProtocol)
	}))
	s.set(state.OptServerTLS, state.Int(int(state.ServerTLSInsecure)))
	s.text(state.OptServerTLSName, "inner.test")
	s.text(state.OptALPN, "pop3,imap")
	cfg := s.client()
	cfg.NextProtos = []string{"imap"}
	if got, want := all(t, s.connect(cfg)), "inner.test imap"; got != want {
		t.Errorf("the server has seen %q, want %q", got, want)
	}
}

func TestNothingGoesInTheClearAfterTLSWasTurnedOn(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	s := newWeb(t, Options{}, site(t, "own"))
	early := s.answers("x/", 200)
	s.route("*/safe", "safe", tlsBackend(t, root.Issue("inner.test"), answerOK))
	s.verify("safe", root)
	if got := ask(t, early, bufio.NewReader(early), requestFor("x/safe")); got != "ok" {
		t.Errorf("a client from before got %q, want the response of the TLS server", got)
	}
	c := s.answers("x/safe", 200)
	if got := ask(t, c, bufio.NewReader(c), requestFor("x/")); got != "own / 0" {
		t.Errorf("back at the plain server: %q", got)
	}
}

func TestAlertAfterTheHandshakeIsLogged(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	cfg := &tls.Config{Certificates: []tls.Certificate{root.Issue("inner.test").Pair()}, ClientAuth: tls.RequireAnyClientCert}
	for name, parses := range map[string]bool{"TCP": false, "HTTP": true} {
		t.Run(name, func(t *testing.T) {
			var log strings.Builder
			s := newTestProxy(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, startServer(t, loopback, func(c duplex) {
				tls.Server(c, cfg).Handshake()
				io.Copy(io.Discard, c)
			}))
			s.verify("", root)
			s.set(state.OptHTTP, state.Bool(parses))
			for range 2 {
				if c, err := net.Dial("tcp", s.Address("")); err == nil { // the reset may come that early
					c.SetDeadline(time.Now().Add(hangs))
					io.WriteString(c, requestFor("x/"))
					io.Copy(io.Discard, c)
					c.Close()
				}
			}
			if err := s.stop(); err != nil {
				t.Fatal(err)
			}
			want := 1
			if parses {
				want++ // the line about status 502
			}
			if got := strings.Count(log.String(), "requires a client certificate"); got != want {
				t.Errorf("%d lines name the cause, want %d:\n%s", got, want, &log)
			}
		})
	}
}
