package proxy

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestAbandonedRequestsAreCounted(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	for _, protocol := range rigProtocols[1:4] {
		t.Run(protocol.name, func(t *testing.T) {
			s := newHTTPRig(t, protocol, 0, true)
			defer s.end()
			s.own()
			ctx, giveUp := context.WithCancel(s.requests)
			defer giveUp()
			s.requests = ctx
			done := make(chan struct{})
			go func() {
				defer close(done)
				if r, err := s.send("GET", "/later/", nil); err == nil {
					r.Body.Close()
				}
			}()
			eventually(t, "a server has it", func() bool { return s.sites[0].held.Load()+s.sites[1].held.Load() == 1 })
			time.Sleep(minAbandonedWait + tickLength)
			if got := s.Waits(""); got.Served != 1 || got.Abandoned != 0 {
				t.Errorf("during a long poll: %+v, want only one served", got)
			}
			giveUp()
			<-done
			eventually(t, "abandoned", func() bool { return s.Waits("").Abandoned == 1 })
		})
	}
}

func TestLateResponseServesNobody(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	arrived := make(chan struct{})
	s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) {
		http.ReadRequest(bufio.NewReader(c))
		close(arrived)
		io.Copy(io.Discard, c)
		io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
	}))
	c := s.dial()
	io.WriteString(c, requestFor("x/"))
	<-arrived
	time.Sleep(minAbandonedWait + tickLength)
	c.CloseWrite()
	all(t, c)
	if got := s.Waits(""); got.Served != 0 || got.Abandoned != 1 {
		t.Errorf("got %+v, want only one abandoned", got)
	}
}

func TestTwoClientsAreNotWidespread(t *testing.T) {
	for clients, want := range map[string]uint64{"10.0.0.1 fd00::1 fd00::2 ::ffff:10.0.0.1 ": 2, "10.0.0.1 10.0.0.2 10.0.0.3 ": 15} {
		var w waitCounts
		for client := range strings.FieldsSeq(strings.Repeat(clients, 5)) {
			w.abandon(netip.MustParseAddr(client), time.Second)
		}
		if got := w.abandoned.Widespread; got != want {
			t.Errorf("%s: got %d, want %d", clients, got, want)
		}
	}
}
