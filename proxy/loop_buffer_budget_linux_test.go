package proxy

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

// pour writes until the connection fails.
func pour(c duplex) {
	for block := make([]byte, 64<<10); ; {
		if _, err := c.Write(block); err != nil {
			return
		}
	}
}

func TestStalledReadersAreResetBeyondTheBudget(t *testing.T) {
	const memory = 16 << 20
	s := newTestProxy(t, Options{Memory: memory}, startServer(t, loopback, pour))
	first := s.dial()
	eventually(t, "its buffers are measured", func() bool { return s.Buffers().Bytes > 0 })
	if b := s.Buffers(); b.MaxBytes != memory/bufferShare {
		t.Errorf("got %+v, want a quarter of the memory", b)
	}
	for range 100 {
		c, err := net.DialTimeout("tcp", s.Address(""), hangs) // the reset can come before this returns
		if err == nil {
			t.Cleanup(func() { c.Close() })
			c.SetDeadline(time.Now().Add(hangs))
			_, err = c.Read(make([]byte, 1))
		}
		if err != nil && !errors.Is(err, syscall.ECONNRESET) {
			t.Fatal(err)
		}
		if b := s.Buffers(); b.Bytes > b.MaxBytes {
			t.Fatalf("got %+v, want no more than the budget", b)
		}
	}
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	cut(t, "the reader that has stalled longest", first)
	s.SetMode(Standby)
	eventually(t, "the budget is free", func() bool { return s.Buffers().Bytes == 0 })
}

func TestIdleConnectionsOutliveAFullBudget(t *testing.T) {
	s := newTestProxy(t, Options{Memory: 16 << 20}, startServer(t, loopback, func(c duplex) {
		var wish [1]byte
		if io.ReadFull(c, wish[:]); wish[0] == 'p' {
			pour(c)
		}
		echo(c)
	}))
	idle := s.dial()
	io.WriteString(idle, "e")
	exchange(t, idle, "before")
	for range 100 {
		io.WriteString(s.dial(), "p")
	}
	eventually(t, "some are reset", func() bool { return s.Buffers().Resets > 0 })
	exchange(t, idle, "after")
}

func TestDataThatWaitsOnlyInSocketsIsMeasured(t *testing.T) {
	needNativeSockets(t)
	const size = 512 << 10 // more than the client's socket takes, and less than pen's
	s := newTestProxy(t, Options{Memory: 4 << 30}, startServer(t, loopback, func(c duplex) {
		c.Write(make([]byte, size))
		echo(c)
	}))
	c := s.dial()
	eventually(t, "it is measured", func() bool { return s.Buffers().Bytes > 0 })
	if _, err := io.ReadFull(c, make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the budget is free", func() bool { return s.Buffers().Bytes == 0 })
}

func TestStalledUploadWaitsAtItsSender(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{Memory: 64 << 20}, startServer(t, loopback, func(duplex) { <-t.Context().Done() }))
	c := s.dial()
	go c.Write(make([]byte, 1<<20)) // Linux alone would take it all for the server
	eventually(t, "pen has stopped reading", func() bool {
		pipes, buffers := s.engine.buffersInUse()
		return pipes+buffers > 0 && s.Buffers().Bytes > 0
	})
}
