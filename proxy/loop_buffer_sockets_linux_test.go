package proxy

import (
	"testing"

	"golang.org/x/sys/unix"

	"pen/state"
)

// What the kernel has taken of a download is ahead of every later response on that connection.
func TestOnlyHTTP2ClientsHaveLittleUnsentData(t *testing.T) {
	needNativeSockets(t)
	const memory = 4 << 30
	for _, client := range []struct {
		name    string
		isHTTP2 bool
		usual   int
	}{
		{name: "HTTP1", usual: memory / bufferShare / unsentShare},
		{name: "HTTP2", isHTTP2: true, usual: bufferSize},
	} {
		t.Run(client.name, func(t *testing.T) {
			s := newSafe(t, Options{Memory: memory}, sizedPages(t)...)
			s.apply(state.SetLevel{Level: 3})
			s.set(state.OptHTTP, state.Bool(true))
			c := s.newClientConn(client.isHTTP2)
			for _, step := range []struct {
				name   string
				others int64 // change of the memory that other loops use
				want   int
			}{
				{name: "at first", want: client.usual},
				{name: "while memory is tight", others: memory / bufferShare * 3 / 4, want: tightBuffer},
				{name: "afterwards", others: -memory / bufferShare * 3 / 4, want: client.usual},
			} {
				s.engine.buffers.used.Add(step.others)
				s.engine.onAllLoops((*loop).keepBufferBudget)
				must(t, transfer(c, 0, 100))
				got := -1
				s.eachConn(func(_ *loop, c *conn) {
					if fd := c.half[clientSide].fd; fd >= 0 {
						got, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT)
					}
				})
				if got != step.want {
					t.Errorf("%s: got a limit of %d bytes, want %d", step.name, got, step.want)
				}
			}
		})
	}
}
