package http2

import (
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
)

// Which requests are sent again: GET and HEAD without a body, up to maxSends times; a gRPC call
// that the server has not begun to process, see allowReplay; any other only if none of it was sent.

const maxSends = 4 // of a request whose connections close without an answer

// limitSends returns the hook that runs before each attempt of a request. Package http retries
// until a new connection fails, so a request that crashes a server's worker would be sent on every
// idle connection.
func limitSends(web *http.Transport, giveUp func()) func() {
	tries := 0
	return func() {
		if tries++; tries > 1 {
			web.CloseIdleConnections()
		}
		if tries > maxSends {
			giveUp()
		}
	}
}

// staleRetrier is the transport for a request that package http would not retry. It skips a
// keep-alive connection that the server has closed unnoticed. This is detected before any byte is
// written, so the request is still sent at most once.
type staleRetrier struct {
	web    *http.Transport
	dialer Dialer
	head   []byte
}

// isRepeatable reports whether package http itself sends a request again whose connection was
// stale.
func isRepeatable(r *http.Request) bool {
	return r.ContentLength == 0 && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// RoundTrip tries until a connection is not stale; limitSends bounds that.
func (s staleRetrier) RoundTrip(r *http.Request) (*http.Response, error) {
	for {
		body := &attemptBody{src: r.Body}
		attempt := r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
			GotConn: func(info httptrace.GotConnInfo) { body.stale.Store(s.closeIfStale(info)) },
		}))
		if r.Body != nil {
			attempt.Body = body
		}
		response, err := s.web.RoundTrip(attempt)
		if err == nil || !body.stale.Load() {
			return response, err
		}
	}
}

// closeIfStale reports whether it has closed the connection. If not, the head goes out on it.
func (s staleRetrier) closeIfStale(info httptrace.GotConnInfo) bool {
	if info.Reused && s.dialer.IsStale(info.Conn) {
		info.Conn.Close()
		return true
	}
	s.dialer.Sending(info.Conn, s.head)
	return false
}

// attemptBody keeps an attempt on a stale connection from reading or closing the body.
type attemptBody struct {
	src   io.ReadCloser
	stale atomic.Bool
}

func (b *attemptBody) Read(p []byte) (int, error) {
	if b.stale.Load() {
		return 0, net.ErrClosed
	}
	return b.src.Read(p)
}

func (b *attemptBody) Close() error {
	if b.stale.Load() {
		return nil
	}
	return b.src.Close()
}
