package transport

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/transport/lan"
)

func TestConnectDoesNotOutlastAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := lan.New()
		a, b := startWire(t, nodeConfig(1, network)), startWire(t, nodeConfig(2, network))
		start := time.Now()
		network.Partition(func(_, _ netip.Addr) bool { return time.Since(start) < 250*ms })
		a.dial(b, PurposeRaft)
		if took := time.Since(start); took != 300*ms {
			t.Errorf("connected after %v, want 300ms", took)
		}
		b.accept(PurposeRaft)
	})
}

// farNetwork takes longer to connect than a Mux waits between its attempts.
type farNetwork struct{ Network }

func (f farNetwork) Dial(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	select {
	case <-time.After(350 * ms):
		return f.Network.Dial(ctx, from, to)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestConnectWaitsForAFarPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := farNetwork{lan.New()}
		a, b := startWire(t, nodeConfig(1, network)), startWire(t, nodeConfig(2, network))
		start := time.Now()
		a.dial(b, PurposePeer)
		if took := time.Since(start); took != 350*ms {
			t.Errorf("connected after %v, want 350ms", took)
		}
		b.accept(PurposePeer)
		b.nothingCame()
	})
}
