package proxy

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// A service that its clients can not speak to says so once, with what is probably wrong.
func TestALogLineNamesTheWrongLanguage(t *testing.T) {
	for _, tc := range []struct {
		name string
		set  func(*testProxy)
		good string // a client that is understood
		sent string
		want string // nothing: no line
	}{
		{"TLS to http", speakHTTP, "", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "they speak TLS"},
		{"the server speaks first", speakHTTP, "", "", "they wait for the server"},
		{"a bad request", speakHTTP, "", "GET /\x00 HTTP/1.1\r\n\r\n", ""},
		{"others speak HTTP", speakHTTP, "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", ""},
		{"no PROXY header", wantHeaders, "", "GET / HTTP/1.1\r\n\r\n", "they send no PROXY header"},
		{"others send a PROXY header", wantHeaders, "PROXY UNKNOWN\r\nGET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", "GET / HTTP/1.1\r\n\r\n", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var log bytes.Buffer
			s := newUnstartedProxy(t, Options{Log: slog.New(slog.NewTextHandler(&log, nil))}, 0, startServer(t, loopback, mirror))
			tc.set(s)
			if tc.sent == "" { // the others must not be taken for silent when they are late
				s.engine.headTime = 100 * time.Millisecond
			}
			s.start()
			sent := []string{tc.sent, tc.sent}
			if tc.good != "" {
				sent = append([]string{tc.good}, sent...)
			}
			for _, text := range sent {
				c := s.dial()
				if _, err := io.WriteString(c, text); err != nil {
					t.Fatal(err)
				}
				if text != "" && text == tc.good {
					c.CloseWrite() // the server would wait for another request
				}
				_, _ = io.Copy(io.Discard, c)
				c.Close()
			}
			if err := s.stop(); err != nil {
				t.Fatal(err)
			}
			if n := strings.Count(log.String(), "not understood"); n != min(1, len(tc.want)) || !strings.Contains(log.String(), tc.want) {
				t.Errorf("%d lines, want one with %q:\n%s", n, tc.want, log.String())
			}
		})
	}
}

func speakHTTP(s *testProxy) { s.set(state.OptHTTP, state.Bool(true)) }

func wantHeaders(s *testProxy) { s.apply(trust("127.0.0.1")...) }
