package proxy

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"pen/state"
	"pen/test/lib/tier"
)

// A PUT is on a connection from the pool, of which the server's machine hears nothing.
func TestARequestIsRepeatedUnlessItsClientHasGivenUp(t *testing.T) {
	tier.NeedRoot(t) // for a filter on a TCP socket
	needNativeSockets(t)
	resetLate := func(server duplex) { time.Sleep(1500 * time.Millisecond); resetConn(server) }
	for _, tt := range []struct {
		name             string
		timeout          int
		then             func(server duplex)
		closes, repeated bool
	}{
		{"the machine stays dead", 1, func(duplex) {}, true, false},
		{"the machine restarts", 60, resetLate, true, false},
		{"the client still waits", 60, resetLate, false, true},
		{"the server closes at once", 60, func(server duplex) { resetConn(server) }, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			asked := make(chan duplex, 2)
			s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) {
				if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
					asked <- c
					io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
					io.Copy(io.Discard, c)
				}
			}))
			s.apply(state.SetLevel{Level: state.NewestLevel})
			s.set(state.OptHTTPReuse, state.Bool(true))
			s.set(state.OptTimeout, state.Int(tt.timeout))
			client, server := s.answers("a.test/", http.StatusNoContent), <-asked
			defer server.Close()
			dropPackets(t, server)

			sent := time.Now()
			io.WriteString(client, "PUT / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 1\r\n\r\nx")
			if tt.closes {
				client.CloseWrite()
			}
			eventually(t, "the request has its connection", func() bool { return s.Stats("").HTTP.Reused == 1 })
			s.engine.onAllLoops(func(*loop) {}) // that turn of its loop is over
			tt.then(server)
			response, _ := bufio.NewReader(client).ReadString('\n')
			if tt.closes && tt.repeated && time.Since(sent) >= time.Second {
				t.Skip("this machine was too slow for a prompt close")
			}
			if answered, arrived := strings.Contains(response, " 204 "), len(asked) > 0; answered != tt.repeated || arrived != tt.repeated {
				t.Errorf("got %q, and arrived = %t, want repeated = %t", response, arrived, tt.repeated)
			}
			client.Close()
			eventually(t, "the server is released", func() bool { return s.Servers("")[0].Conns == 0 })
		})
	}
}
