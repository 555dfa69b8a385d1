package proxy

import (
	"bufio"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"pen/state"
)

func TestTurnsAreShortOnlyAfterSmallMessages(t *testing.T) {
	var f fairness
	f.noteRead(100)
	for turn := range 2 * shortTurns {
		want := turnBudget
		if turn < shortTurns {
			want = bufferSize
		}
		if f.noteRead(bufferSize); f.budget() != want {
			t.Errorf("turn %d: got a budget of %d, want %d", turn, f.budget(), want)
		}
		f.nextTurn()
	}
}

// The last read of some of these responses uses up the turn's budget.
func TestServerConnectionIsReusedAfterALargeResponse(t *testing.T) {
	s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			size, _ := strconv.Atoi(r.URL.Path[1:])
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%-*s", size, size, c.RemoteAddr())
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTPReuse, state.Bool(true))
	c := s.dial()
	in := bufio.NewReader(c)
	peer := func(size int) string { return strings.TrimSpace(ask(t, c, in, requestFor(fmt.Sprint("x/", size)))) }
	first := peer(100)
	for size := bufferSize; size < turnBudget+pipeSize; size += bufferSize / 2 {
		if peer(size); peer(100) != first {
			t.Fatalf("the server connection was closed after a response of %d bytes", size)
		}
	}
}
