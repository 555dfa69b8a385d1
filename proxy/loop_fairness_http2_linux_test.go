package proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

// If such a stream waited in line, its frames would fill its window in pen's memory.
func TestABodyInHTTP2FramesDoesNotWaitInLine(t *testing.T) {
	const size = 6 * bufferSize
	t.Run("an upload", func(t *testing.T) {
		var got atomic.Int64
		sender, _ := queuedStream(t, "text/plain", func(_ http.ResponseWriter, r *http.Request) {
			n, _ := io.CopyN(io.Discard, r.Body, size)
			got.Store(n)
		})
		go sender.Write(make([]byte, size))
		eventually(t, "the server has the body", func() bool { return got.Load() == size })
	})
	t.Run("a gRPC server's response", func(t *testing.T) {
		_, got := queuedStream(t, "application/grpc", func(w http.ResponseWriter, _ *http.Request) {
			w.Write(make([]byte, size))
		})
		eventually(t, "the client has the body", func() bool { return got.Load() == size })
	})
}

// queuedStream begins a POST by HTTP/2, and calls serve once its stream waits in a line that does not
// move. It returns the writer of the request's body, and a count of the response's bytes.
func queuedStream(t *testing.T, contentType string, serve http.HandlerFunc) (io.Writer, *atomic.Int64) {
	needNativeSockets(t)
	var hasArrived atomic.Bool
	queued := make(chan struct{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hasArrived.Store(true)
		select {
		case <-queued:
			serve(w, r)
		case <-t.Context().Done():
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)

	s := newSafeWeb(t, server.Listener.Addr().String())
	body, sender := io.Pipe()
	t.Cleanup(func() { sender.Close() })
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://localhost/", body)
	must(t, err)
	request.Header.Set("Content-Type", contentType)
	client, received := s.browser(), new(atomic.Int64)
	go func() {
		response, err := client.RoundTrip(request)
		if err != nil {
			return
		}
		defer response.Body.Close()
		for block := make([]byte, bufferSize); err == nil; {
			var n int
			n, err = response.Body.Read(block)
			received.Add(int64(n))
		}
	}()

	eventually(t, "the request has arrived", hasArrived.Load)
	s.holdLine()
	s.eachConn(func(l *loop, c *conn) {
		if c.half[clientSide].is(isStream) {
			l.queueTransfer(c)
		}
	})
	close(queued)
	return sender, received
}
