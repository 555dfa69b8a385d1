package http2

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/http1"
)

// oneAnswerDialer has a server that echoes the first body of a connection, and closes at the
// second.
type oneAnswerDialer struct {
	stale              bool
	received, reported atomic.Int32
}

func (d *oneAnswerDialer) IsStale(net.Conn) bool    { return d.stale }
func (d *oneAnswerDialer) Sending(net.Conn, []byte) { d.reported.Add(1) }

func (d *oneAnswerDialer) Dial(context.Context, time.Time, bool) (net.Conn, *http1.Response) {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		in := bufio.NewReader(far)
		for i := range 2 {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			d.received.Add(1)
			if body, _ := io.ReadAll(r.Body); i == 0 {
				fmt.Fprintf(far, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
			}
		}
	}()
	return near, nil
}

func TestPostAvoidsAStaleConnectionAndIsSentOnce(t *testing.T) {
	for stale, second := range map[bool]int{true: http.StatusOK, false: http.StatusBadGateway} {
		for _, body := range []string{"", "order"} {
			synctest.Test(t, func(t *testing.T) {
				d := &oneAnswerDialer{stale: stale}
				u := NewUpstream(d, 1, false)
				defer u.Renew()
				for _, want := range []int{http.StatusOK, second} {
					w := httptest.NewRecorder()
					u.forward(w, httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)), []byte("POST / HTTP/1.1\r\n\r\n"))
					if w.Code != want || want == http.StatusOK && w.Body.String() != body {
						t.Errorf("stale %v, body %q: got %d %q, want %d", stale, body, w.Code, w.Body, want)
					}
					synctest.Wait()
				}
				if got, reported := d.received.Load(), d.reported.Load(); got != 2 || reported != 2 {
					t.Errorf("stale %v, body %q: %d requests received and %d reported, want 2", stale, body, got, reported)
				}
			})
		}
	}
}
