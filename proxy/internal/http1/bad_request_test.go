package http1

import (
	"testing"

	"pen/state"
)

// A server may take the body of a CONNECT for the first bytes of the tunnel.
func TestAConnectWithChunksIsRefused(t *testing.T) {
	_, got := outcome(state.ForwardedRemove, "CONNECT a:1 HTTP/1.1\r\n"+chunkedEnd+"0\r\n\r\n", 1000)
	if got != FaultLength {
		t.Errorf("got %v, want %v", got, FaultLength)
	}
}
