package proxy

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// What only HTTP/1 has. The rest is in httpScenarios.

// keptOnLeavingServer returns a connection whose server, the first, has gone into maint after one
// request. That request and its response are given, since they may switch protocols.
func keptOnLeavingServer(t *testing.T, request, response string) (*testProxy, duplex, *bufio.Reader) {
	first := startServer(t, loopback, func(c duplex) {
		http.ReadRequest(bufio.NewReader(c))
		io.WriteString(c, response)
		echo(c)
	})
	s := newUnstartedProxy(t, Options{}, 0, first)
	s.engine.headTime = time.Second
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptHTTP, Value: state.Bool(true)})
	s.start()
	c := s.dial()
	in := bufio.NewReader(c)
	io.WriteString(c, request)
	if _, err := io.ReadFull(in, make([]byte, len(response))); err != nil {
		t.Fatal(err)
	}
	s.server(1, site(t, "other"), nil)
	s.apply(state.SetServer{Fields: state.FieldState, Server: state.Server{State: state.Maint}})
	return s, c, in
}

const emptyResponse = "HTTP/1.1 204 No Content\r\n\r\n"

func TestPipelinedRequestsMoveTogether(t *testing.T) {
	_, c, in := keptOnLeavingServer(t, requestFor("x/"), emptyResponse)
	io.WriteString(c, requestFor("x/1")+"POST /2 HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\norder"+requestFor("x/3"))
	for _, want := range []string{"other /1 0", "other /2 5", "other /3 0"} {
		if got := hear(t, in, ""); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHeadTimeoutOfAClientThatHasLeftItsServer(t *testing.T) {
	s, c, in := keptOnLeavingServer(t, requestFor("x/"), emptyResponse)
	eventually(t, "the server is released", func() bool { return s.Servers("")[0].Conns == 0 })
	io.WriteString(c, "GET / HT")
	if got := headStatus(t, in, ""); got != http.StatusRequestTimeout {
		t.Errorf("status %d, want 408", got)
	}
}

func TestWebSocketStaysOnALeavingServer(t *testing.T) {
	const upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	s, c, _ := keptOnLeavingServer(t, strings.TrimSuffix(requestFor("x/"), "\r\n")+upgrade, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade)
	s.engine.forEachConn(s.frontend(""), func(c *loopConn, _ *iterResult) { c.leaveIfIdle() })
	exchange(t, c, requestFor("x/echoed"))
}
