package lan

import (
	"errors"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestAClosedPortEndsTheConnectionsThatNobodyAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := New()
		at := netip.MustParseAddrPort("10.0.0.2:7950")
		port, err := network.Listen(at)
		if err != nil {
			t.Fatal(err)
		}
		client, err := network.Dial(t.Context(), netip.MustParseAddr("10.0.0.1"), at)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		client.SetReadDeadline(time.Now().Add(time.Second))
		port.Close()
		if _, got := client.Read(make([]byte, 1)); !errors.Is(got, io.EOF) {
			t.Errorf("got %v, want %v", got, io.EOF)
		}
	})
}
