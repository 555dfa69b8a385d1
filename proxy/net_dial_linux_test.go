package proxy

import (
	"context"
	"net"
	"syscall"
	"testing"

	"pen/state"
)

// TestAConnectThatIsGivenUpIsAReset: a server that accepts in the moment in which its client is cut
// off gets a reset, and not the end of a client who has said all.
func TestAConnectThatIsGivenUpIsAReset(t *testing.T) {
	served := make(chan duplex, 1)
	hold := make(chan struct{})
	defer close(hold)
	at := startServer(t, loopback, func(c duplex) { served <- c; <-hold })
	d := dialer(&state.Settings{})

	ctx, cancel := context.WithCancel(t.Context())
	early := d
	early.Control = func(network, address string, raw syscall.RawConn) error {
		cancel() // the kernel connects at once, and the dialer sees this after it
		return d.Control(network, address, raw)
	}
	if c, err := early.DialContext(ctx, "tcp", at); err == nil {
		c.Close()
		t.Fatal("connected, though it was given up")
	}
	cut(t, "the server, as the dialer gives up", <-served)

	c := netConn{cancel: func() {}}
	c.reset()
	late, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	if c.setConnected(late) {
		t.Error("a connection that was reset is open")
	}
	cut(t, "the server, as the connection is closed already", <-served)
}
