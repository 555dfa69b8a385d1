package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"pen/state"
)

func TestHTTP2SlowReaderIsIdleOnlyWhenItStops(t *testing.T) {
	needNativeSockets(t)
	ended := make(chan struct{})
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		defer close(ended)
		c.Read(make([]byte, 4096))
		io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
		pour(c)
	}))
	s.set(state.OptIdle, state.Int(1))
	config := s.client()
	config.NextProtos = []string{"h2"}
	c := s.connect(config)
	c.NetConn().(*net.TCPConn).SetReadBuffer(64 << 10)
	io.WriteString(c, http2.ClientPreface)
	frames := http2.NewFramer(c, nil)
	frames.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 30})
	frames.WriteWindowUpdate(0, 1<<30)
	const getRoot = "\x82\x87\x84\x01\x09localhost"
	frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte(getRoot), EndStream: true, EndHeaders: true})
	sip(t, c, 2500*time.Millisecond)
	select {
	case <-ended:
		t.Fatal("the response was cut off while the client was reading")
	default:
	}
	select {
	case <-ended:
	case <-time.After(hangs):
		t.Error("the response goes on although the client has stopped")
	}
	if got := s.Stats("").IdledOut; got != 1 {
		t.Errorf("got %d connections counted as cut off, want 1", got)
	}
}

// A steady reader leaves the same number of unacknowledged bytes after each refill of its socket.
func TestProgressIsNotComparedAcrossAWrite(t *testing.T) {
	needNativeSockets(t)
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	client := s.dial()
	exchange(t, client, "open")
	for _, isSpliced := range []bool{false, true} {
		s.eachConn(func(_ *loop, c *conn) {
			c.half[clientSide].pendingAtCount = 1000
			if isSpliced {
				c.half[clientSide].flags |= useSplice
				c.half[serverSide].flags |= useSplice
			}
		})
		exchange(t, client, "data")
		s.eachConn(func(_ *loop, c *conn) {
			if got := c.half[clientSide].pendingAtCount; got != 1 {
				t.Errorf("spliced %t: got %d bytes to compare with, want 1", isSpliced, got)
			}
		})
	}
}
