package proxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/sock"
)

// heldCall is the first call of a server connection, which the test answers.
type heldCall struct{ net.Conn }

// holdCalls starts a proxy whose server passes its calls to the test.
func holdCalls(t *testing.T, secure bool) (*testProxy, <-chan heldCall) {
	root, calls := certtest.NewAuthority(t, "root", nil), make(chan heldCall, 1)
	config := &tls.Config{Certificates: []tls.Certificate{root.Issue("inner.test").Pair()}, NextProtos: []string{"h2"}}
	s := newFrameWeb(t, startServer(t, loopback, func(socket duplex) {
		c := heldCall{socket}
		if secure {
			c.Conn = tls.Server(socket, config)
		}
		io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
		frames := http2.NewFramer(c, c)
		frames.WriteSettings()
		for f, err := frames.ReadFrame(); err == nil; f, err = frames.ReadFrame() {
			if f.Header().Type == http2.FrameHeaders {
				calls <- c
			}
		}
	}))
	if secure {
		s.verify("", root)
	}
	return s, calls
}

func (c heldCall) answer(body []byte, complete bool) {
	frames := http2.NewFramer(c, nil)
	frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte{status200}, EndHeaders: true})
	for part := range slices.Chunk(body, 16<<10) {
		frames.WriteData(1, false, part)
	}
	frames.WriteData(1, complete, nil)
}

// The responses share the loop's buffer and overflow it, and some end with their connection: by a
// FIN, or with TLS by close_notify alone. No later event would make up for a read that is left out.
func TestGRPCResponsesOfOneTurn(t *testing.T) {
	for name, secure := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			s, arrived := holdCalls(t, secure)
			c := s.frameClient(t)
			sizes := []int{1, 900, 30_000, 40_000, 5, 0, 2000, 40_000, 70, 70}
			isCut := func(i int) bool { return i == 4 || i == 8 }
			body := func(i int) []byte { return bytes.Repeat([]byte{'a' + byte(i)}, sizes[i]) }
			calls := make([]heldCall, len(sizes))
			for i := range calls {
				c.request("POST", "/", true, "content-type", "application/grpc")
				select {
				case calls[i] = <-arrived:
				case <-time.After(hangs):
					t.Fatalf("call %d has not reached the server", i)
				}
			}
			s.engine.betweenEvents(func() {
				for i, call := range calls {
					if call.answer(body(i), !isCut(i)); isCut(i) {
						call.Conn.(interface{ CloseWrite() error }).CloseWrite()
					}
				}
			})

			got, succeeded := make([][]byte, len(calls)), make([]bool, len(calls))
			for open := len(calls); open > 0; {
				switch f := c.next().(type) {
				case *http2.MetaHeadersFrame:
					succeeded[f.StreamID/2] = f.PseudoValue("status") == "200"
					if f.StreamEnded() {
						open--
					}
				case *http2.DataFrame:
					got[f.StreamID/2] = append(got[f.StreamID/2], f.Data()...)
					if f.StreamEnded() {
						open--
					}
				case *http2.RSTStreamFrame:
					succeeded[f.StreamID/2] = false
					open--
				}
			}
			for i := range calls {
				if succeeded[i] == isCut(i) || succeeded[i] && !bytes.Equal(got[i], body(i)) {
					t.Errorf("call %d: got success %t with %d bytes %.20q, want %t with %d", i, succeeded[i], len(got[i]), got[i], !isCut(i), sizes[i])
				}
			}
		})
	}
}

// openCall sends the head of a gRPC call whose body is to follow.
func (c *frameClient) openCall() {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, f := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":authority", "a"}, {":path", "/"}, {"content-type", "application/grpc"}} {
		encoder.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true})
	}
	c.WriteHeaders(http2.HeadersFrameParam{StreamID: c.nextID, BlockFragment: block.Bytes(), EndHeaders: true})
	c.nextID += 2
}

// It could overwrite a newer write of its client. The client's other call must outlive the outage.
func TestACancelledCallDoesNotArriveAfterAnOutage(t *testing.T) {
	needNativeSockets(t)
	const settingsAckSize = 9
	links := make(chan duplex, 2)
	s := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
		links <- c
		<-t.Context().Done()
	}))
	c := s.frameClient(t)
	call := func() (link duplex) {
		c.openCall()
		select {
		case link = <-links:
		case <-time.After(hangs):
			t.Fatal("the call has no connection of its own")
		}
		link.SetReadDeadline(time.Now().Add(hangs))
		io.CopyN(io.Discard, link, int64(len(http2.ClientPreface)))
		frames := http2.NewFramer(link, link)
		frames.WriteSettings()
		for f, err := frames.ReadFrame(); err == nil && f.Header().Type != http2.FrameHeaders; f, err = frames.ReadFrame() {
		}
		return link
	}
	watch, put := call(), call()
	restore := dropPackets(t, put.(syscall.Conn))
	c.WriteData(3, true, []byte("outdated"))
	eventually(t, "the kernel has the request", func() bool {
		return slices.Contains(awaitLoops(s.engine, func(l *loop) (holds bool) {
			l.conns.all(func(c *conn) { holds = holds || sock.Unacked(c.half[serverSide].fd) > settingsAckSize })
			return holds
		}), true)
	})
	c.WriteRSTStream(3, http2.ErrCodeCancel)
	eventually(t, "only the other call is left", func() bool { return s.Servers("")[0].Conns == 1 })
	restore()
	http2.NewFramer(put, nil).WritePing(false, [8]byte{})
	if got, err := io.ReadAll(put); bytes.Contains(got, []byte("outdated")) || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %q and %v, want only a reset", got, err)
	}
	heldCall{watch}.answer([]byte("event"), true)
	if got := c.response(1); !strings.Contains(got, "event") {
		t.Errorf("the other call got %q, want its response", got)
	}
}
