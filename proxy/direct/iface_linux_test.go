package direct

import (
	"errors"
	"math"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"pen/test/lib/tier"
)

// An interface may vanish between the moment it is looked up and the moment its socket is bound.
func TestFailedBindIsTriedAgainAndDoesNotBlockClose(t *testing.T) {
	tier.NotQuick(t, "needs CAP_NET_RAW")
	l, err := openIface(&net.Interface{Name: "gone0", Index: math.MaxInt32}, nil)
	if errors.Is(err, ErrCapability) {
		t.Skip("packet sockets need CAP_NET_RAW")
	}
	if err != nil {
		t.Fatal(err)
	}
	for try := range 2 {
		if err := l.setRoutes(newRouteTable(l.mac, nil, nil)); !errors.Is(err, unix.ENODEV) {
			t.Fatalf("try %d: got %v, want %v", try, err, unix.ENODEV)
		}
	}
	l.close()
}
