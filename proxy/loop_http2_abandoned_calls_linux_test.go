package proxy

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// awaitUndelivered waits until stream 3 has sent bytes that its server lacks.
func awaitUndelivered(s *testProxy) {
	eventually(s.t, "the frame is under way", func() (is bool) {
		s.engine.onAllLoops(func(l *loop) {
			for _, session := range l.sessions {
				server := session.serverConns[0]
				is = server.delivered() < server.http2.callsEnd
			}
		})
		return is
	})
}

func awaitCalls(s *testProxy, want int) {
	eventually(s.t, "the calls have ended", func() bool { return s.Servers("")[0].Conns == want })
}

func TestACancelledCallDoesNotArriveAfterAnOutage(t *testing.T) {
	s, c, link := twoCalls(t, Options{})
	restore := dropPackets(t, link.conn.(syscall.Conn))
	c.WriteData(3, true, []byte("old"))
	awaitUndelivered(s)
	c.WriteRSTStream(3, http2.ErrCodeCancel)
	awaitCalls(s, 0)
	restore()
	link.WritePing(false, [8]byte{})
	if data, err := link.rest(); data > 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %d bytes and %v, want only a reset", data, err)
	}
}

func TestACancelledCallDoesNotWaitForAFrozenServer(t *testing.T) {
	s, c, link := twoCalls(t, Options{})
	sent := fillKernel(s, c)
	c.WriteRSTStream(3, http2.ErrCodeCancel)
	awaitCalls(s, 0)
	if data, err := link.rest(); data >= sent || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %d of %d bytes and %v, want a part and a reset", data, sent, err)
	}
}

func TestACancelledCallDoesNotWaitForTheLease(t *testing.T) {
	s, c, link := twoCalls(t, Options{Virtual: onVirtual})
	whileBuffered(s, c, func(*loop, []*loopStream) { s.RelayUntil(time.Now()) })
	c.WriteRSTStream(3, http2.ErrCodeCancel)
	awaitCalls(s, 0)
	s.RelayUntil(time.Now().Add(time.Hour))
	if data, err := link.rest(); data > 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %d bytes and %v, want only a reset", data, err)
	}
}

func TestOtherCallsOutliveACancellationThatIsNotHeldUp(t *testing.T) {
	for name, cancel := range map[string]func(*testProxy, *frameClient, frameLink){
		"with its data still buffered": func(s *testProxy, c *frameClient, _ frameLink) {
			whileBuffered(s, c, func(l *loop, calls []*loopStream) { l.abort(calls[1].conn) })
		},
		"of a delivered call, while another is held up": func(s *testProxy, c *frameClient, link frameLink) {
			c.WriteData(3, false, []byte("in time"))
			link.await(http2.FrameData)
			link.answer(3, false) // acknowledges it
			for c.next().Header().Type != http2.FrameHeaders {
			}
			restore := dropPackets(s.t, link.conn.(syscall.Conn))
			defer restore()
			c.WriteData(1, false, []byte("waits"))
			awaitUndelivered(s)
			c.WriteRSTStream(3, http2.ErrCodeCancel)
			awaitCalls(s, 1)
			time.Sleep(6 * tickLength) // for a retransmission
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, c, link := twoCalls(t, Options{})
			cancel(s, c, link)
			link.await(http2.FrameRSTStream)
			eventually(t, "nothing is awaited", func() bool {
				awaited := 0
				for _, n := range awaitLoops(s.engine, func(l *loop) int { return len(l.abandoningServers) }) {
					awaited += n
				}
				return awaited == 0
			})
			c.WriteData(1, false, []byte("goes on"))
			link.await(http2.FrameData)
		})
	}
}
