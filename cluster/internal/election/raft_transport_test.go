package election

import (
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
)

// slowToClose is a connection whose peer does not read the last alert of TLS.
type slowToClose struct{ net.Conn }

func (slowToClose) Close() error {
	time.Sleep(time.Second)
	return nil
}

// TestSlowCloseBlocksNoMutex: a bubble's clock would stop, and the test never end, if a goroutine
// waited for a mutex while a stream is being closed.
func TestSlowCloseBlocksNoMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New("a", Rank{}, 200*ms, 0, slog.New(slog.DiscardHandler))
		tr := NewTransport(e, noStreams{}, memnet.Addr(0), hclog.NewNullLogger())
		if _, err := tr.Layer.track(transport.Stream{Conn: slowToClose{}}); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		var all sync.WaitGroup
		for range 2 {
			all.Go(func() {
				_ = tr.Close()
				if took := time.Since(start); took != time.Second {
					t.Errorf("Close returned after %v, want when the stream is closed, after 1s", took)
				}
				if _, err := tr.Layer.track(transport.Stream{Conn: slowToClose{}}); err == nil {
					t.Error("a stream was accepted after Close")
				}
			})
		}
		all.Wait()
	})
}

// noStreams is a port at which nothing arrives.
type noStreams struct{ transport.Streams }

func (noStreams) Accept(transport.Purpose) <-chan transport.Stream { return nil }
