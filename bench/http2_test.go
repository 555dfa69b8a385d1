//go:build linux

package main

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"
)

// serveHTTP2Here runs a backend in this process, behind a proxy that speaks HTTP/2.
func serveHTTP2Here(t *testing.T, mode backendMode) netip.AddrPort {
	t.Helper()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: serveBehind(t, mode)})
	transport := &http.Transport{Protocols: new(http.Protocols), MaxIdleConnsPerHost: 64}
	transport.Protocols.SetHTTP1(mode != calls)
	transport.Protocols.SetUnencryptedHTTP2(mode == calls)
	t.Cleanup(transport.CloseIdleConnections)
	proxy.Transport, proxy.ErrorLog = transport, log.New(io.Discard, "", 0)
	return handleHTTP2(t, proxy)
}

func serveBehind(t *testing.T, mode backendMode) string {
	t.Helper()
	if mode == documents {
		return serveHere(t, mode).String()
	}
	b, err := newStreamBackend(backendJob{Mode: mode, Listen: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:0")}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- b.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return b.listeners[0].Addr().String()
}

func handleHTTP2(t *testing.T, h http.Handler) netip.AddrPort {
	s := httptest.NewUnstartedServer(h)
	s.EnableHTTP2, s.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return netip.MustParseAddrPort(s.Listener.Addr().String())
}

func TestOnlyWholeResponsesCount(t *testing.T) {
	document := content(documentSize)
	for name, c := range map[string]struct {
		mode   loadMode
		status int
		body   []byte
		want   string
	}{
		"an error":           {requestsH2, 502, document, `status "502"`},
		"a short body":       {requestsH2, 200, document[:500], "12 bytes to come"},
		"a long body":        {requestsH2, 200, content(documentSize + 1), errGarbled.Error()},
		"other bytes":        {requestsH2, 200, make([]byte, documentSize), errGarbled.Error()},
		"a call, no trailer": {callsH2, 200, grpcMessage, `grpc-status ""`},
	} {
		t.Run(name, func(t *testing.T) {
			target := handleHTTP2(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(c.status)
				w.Write(c.body)
			}))
			l := newSecureLoad(loadJob{Mode: c.mode, Target: target, Conns: 1, Streams: 1})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := l.multiplex(ctx, 0); err == nil || !strings.Contains(err.Error(), c.want) || l.ops.Load() > 0 {
				t.Errorf("got %v after %d operations, want %s at once", err, l.ops.Load(), c.want)
			}
		})
	}
}

func TestOnlyWholeUploadsCount(t *testing.T) {
	for body, want := range map[string]int{"file": 200, "fil": 400, "files": 400, "life": 400} {
		w := httptest.NewRecorder()
		fileHandler([]byte("file"))(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
		if w.Code != want {
			t.Errorf("%q: got %d, want %d", body, w.Code, want)
		}
	}
}

func TestHoldHTTP2KeepsAllOpen(t *testing.T) {
	l := newSecureLoad(loadJob{Mode: holdH2, Target: serveHTTP2Here(t, documents), Conns: 5, Time: 30 * time.Second})
	defer l.close()
	done, err := l.run(t.Context())
	if err != nil || done.Ops != 5 || len(l.held) != 5 {
		t.Errorf("got %d connections, %d open, %v, want 5 of both", done.Ops, len(l.held), err)
	}
}
