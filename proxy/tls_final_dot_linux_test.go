package proxy

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"strings"
	"testing"
)

// dottedConn turns the name localhostx into one with a final dot, which package tls would not send.
type dottedConn struct{ net.Conn }

func (c dottedConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.Replace(b, []byte("localhostx"), []byte("localhost."), 1))
}

func TestTLSLogNamesAFinalDot(t *testing.T) {
	for name, want := range map[string]int{"localhostx": 1, "other": 0} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			s := newSafe(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, startServer(t, loopback, echo))
			good := s.connect(s.client())
			exchange(t, good, "others are served")
			good.Close()
			cfg := s.client()
			cfg.ServerName = name
			for range 2 {
				c := tls.Client(dottedConn{s.dial()}, cfg)
				if c.Handshake() == nil {
					t.Error("the handshake succeeds")
				}
				c.Close()
			}
			s.refused(HandshakeFailed, 2)
			if err := s.stop(); err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(log.String(), "final dot"); got != want {
				t.Errorf("%d lines name the dot, want %d:\n%s", got, want, &log)
			}
		})
	}
}
