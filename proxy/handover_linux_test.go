package proxy

import (
	"context"
	"testing"

	"pen/proxy/internal/sock"
)

func TestASuccessorThatStopsLeavesTheSharedListenerOpen(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	inherited := s.Sockets()
	for _, fds := range inherited {
		fd, _ := sock.Dup(sock.FD(fds[0]))
		fds[0] = int(fd)
	}
	next := New(Options{Log: s.log, Loops: 1, Inherited: inherited, Paused: true})
	if err := next.Configure(s.machine.View(), Local{}); err != nil || len(inherited) > 0 {
		t.Fatalf("got %v, with the sockets %v left", err, inherited)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- next.Run(ctx) }()
	<-next.Serving()
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	exchange(t, s.dial(), "the old process goes on")
}
