package proxy

import (
	"strings"
	"testing"
	"time"
)

// stallLoop keeps the only loop of s busy until the returned function is called.
func stallLoop(s *testProxy) (release func()) {
	released := make(chan struct{})
	s.engine.runningLoops()[0].post(func(*loop) { <-released })
	return func() { close(released) }
}

func TestAPauseWaitsForTheFlowsOfASlowLoop(t *testing.T) {
	needNativeSockets(t)
	if !inOwnProcess(t) {
		return
	}
	callTimeout = 10 * time.Millisecond
	s, server := newDNS(t, loopback)
	server.gets(s.call(), dnsMessage(1, "www"))
	time.AfterFunc(20*callTimeout, stallLoop(s))
	flows, sockets, err := s.Pause()
	s.Resume()
	if len(flows) != 1 || len(sockets) != 1 || err != nil {
		t.Errorf("got %d flows, %d sockets, %v, want one flow with its socket", len(flows), len(sockets), err)
	}
}

func TestAPauseFailsBesideAStalledLoopAndItsFlowsGoOn(t *testing.T) {
	needNativeSockets(t)
	if !inOwnProcess(t) {
		return
	}
	callTimeout = 10 * time.Millisecond
	pauseTimeout = 10 * time.Millisecond
	s, server := newDNS(t, loopback)
	client, query := s.call(), dnsMessage(1, "www")
	from := server.gets(client, query)
	release := stallLoop(s)
	_, _, err := s.Pause()
	s.Resume()
	release()
	if want := "1 of 1 event loops did not respond"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	server.sends(from, query)
	client.expect(query)
	server.gets(s.call(), dnsMessage(2, "new"))
}
