package proxy

import (
	"fmt"
	"io"
	"net/http"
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
		{name: "HTTP2", isHTTP2: true, usual: firstUnsent},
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
				if got := s.unsentLimit(); got != step.want {
					t.Errorf("%s: got a limit of %d bytes, want %d", step.name, got, step.want)
				}
			}
		})
	}
}

// unsentLimit returns the limit on the unsent data in the socket of the only client.
func (s *testProxy) unsentLimit() (limit int) {
	s.eachConn(func(_ *loop, c *conn) {
		if fd := c.half[clientSide].fd; fd >= 0 {
			limit, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT)
		}
	})
	return limit
}

func TestUnsentDataOfAnHTTP2ClientFollowsItsRate(t *testing.T) {
	const most = 2 << 20
	for _, test := range []struct {
		name        string
		rate, total uint64
		want        int
	}{
		{name: "at the start", rate: 1000, total: 100, want: firstUnsent},
		{name: "unknown", total: firstUnsent, want: bufferSize},
		{name: "20 Mbit/s", rate: 2.5e6, total: 1 << 30, want: bufferSize},
		{name: "200 Mbit/s", rate: 25e6, total: 1 << 30, want: 500_000},
		{name: "10 Gbit/s", rate: 1.25e9, total: 1 << 30, want: most},
		{name: "a first burst", rate: 1.25e9, total: 600_000, want: 600_000},
	} {
		if got := unsentFor(test.rate, test.total, most); got != test.want {
			t.Errorf("%s: got %d bytes, want %d", test.name, got, test.want)
		}
	}
}

func TestFastHTTP2ClientGetsMoreUnsentData(t *testing.T) {
	needNativeSockets(t)
	s := newSafeWeb(t, sizedPages(t)...)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprint("https://localhost/", endlessSize), nil)
	must(t, err)
	response, err := s.browser().RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	eventually(t, "the limit has risen", func() bool {
		io.CopyN(io.Discard, response.Body, 1<<20)
		return s.unsentLimit() > firstUnsent
	})
}
