package proxy

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// TestAClientOutwaitsARestart: what it has sent meanwhile arrives once, and so does its EOF.
func TestAClientOutwaitsARestart(t *testing.T) {
	at := filepath.Join(t.TempDir(), "s")
	s := newTestProxy(t, Options{patience: time.Minute}, at)
	c, sent := s.dial(), strings.Repeat("early ", 5000)
	io.WriteString(c, sent)
	c.CloseWrite()
	eventually(t, "repeated connects", func() bool { return s.Servers("")[0].Failures > 1 })
	startServer(t, at, echo)
	if got := all(t, c); got != sent {
		t.Errorf("got %d bytes, want %d", len(got), len(sent))
	}
	if st := s.Stats(""); st.Paused != 1 || st.Refused["no_server"] != 0 {
		t.Errorf("got %d paused and refusals %v, want 1 and none", st.Paused, st.Refused)
	}
}

func TestAClientThatLeavesAPauseIsLoggedAsSuch(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{patience: time.Minute}, filepath.Join(t.TempDir(), "s"))
	records := &seen{t: t}
	s.SetHooks(Hooks{OnClose: records.visit})
	c := s.dial()
	eventually(t, "the client pauses", func() bool { return s.Stats("").Paused == 1 })
	resetConn(c)
	records.ends(ClientLeft)
}

func TestARequestIsDroppedWhenItsClientLeavesAPause(t *testing.T) {
	s := newWeb(t, Options{patience: time.Hour}, filepath.Join(t.TempDir(), "s"))
	records := &seen{t: t}
	s.SetHooks(Hooks{OnClose: records.visit})
	for i, waits := range []bool{true, false} {
		c := s.dial()
		io.WriteString(c, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\norder")
		if waits {
			eventually(t, "the client pauses", func() bool { return s.Stats("").Paused > uint64(i) })
		}
		c.Close()
		records.ends(ClientLeft)
	}
}

func TestARequestIsDroppedWhenItsClientLeavesDuringAConnectThatFails(t *testing.T) {
	s := newWeb(t, Options{}, startServer(t, loopback, echo), silent(t)) // round robin begins at 1
	s.set(state.OptTimeout, state.Int(1))
	records := &seen{t: t}
	s.SetHooks(Hooks{OnClose: records.visit})
	c := s.dial()
	io.WriteString(c, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\norder")
	c.Close()
	records.ends(ClientLeft)
	if n := s.Servers("")[0].Sent; n != 0 {
		t.Errorf("the other server got %d bytes, want none", n)
	}
}
