package proxy

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"pen/state"
)

// beforeDelayedACK is safely less than the kernel's timer of 40 ms.
const beforeDelayedACK = 30 * time.Millisecond

// answerInPieces is a server with Nagle's algorithm that writes a head and its body separately.
func answerInPieces(c duplex) {
	c.(*net.TCPConn).SetNoDelay(false)
	for in := bufio.NewReader(c); ; {
		if _, err := in.ReadString('!'); err != nil {
			return
		}
		io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
		io.WriteString(c, "ok")
	}
}

// outrunsDelayedACK sends a request in two pieces, and reports whether the response came before the
// kernel's timer could have fired.
func outrunsDelayedACK(t *testing.T, c net.Conn) bool {
	t.Helper()
	began := time.Now()
	io.WriteString(c, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
	io.WriteString(c, "!")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body) == "ok" && time.Since(began) < beforeDelayedACK
}

// The timer would delay every attempt, and a busy machine only some.
func TestPeersWithNaglesAlgorithmDoNotWait(t *testing.T) {
	needNativeSockets(t)
	t.Run("after a TLS handshake", func(t *testing.T) {
		s := newSafe(t, Options{}, startServer(t, loopback, answerInPieces))
		s.apply(state.SetLevel{Level: 3})
		s.set(state.OptProxyOut, state.Int(1)) // so that the connect is eager
		eventually(t, "a prompt response", func() bool {
			bare := s.dial()
			bare.(*net.TCPConn).SetNoDelay(false)
			c := tls.Client(bare, s.client())
			defer c.Close()
			return c.Handshake() == nil && outrunsDelayedACK(t, c)
		})
	})
	t.Run("on a kept HTTP connection", func(t *testing.T) {
		s := newWeb(t, Options{}, startServer(t, loopback, answerInPieces))
		eventually(t, "a prompt second response", func() bool {
			c := s.dial()
			defer c.Close()
			c.(*net.TCPConn).SetNoDelay(false)
			outrunsDelayedACK(t, c)
			return outrunsDelayedACK(t, c)
		})
	})
}

// wantPrompt wants ten exchanges in a row that no acknowledgement delays. A single one proves little,
// since the kernel acknowledges at once on a new connection, and after its timer has fired.
func wantPrompt(t *testing.T, exchange func()) {
	t.Helper()
	eventually(t, "ten prompt exchanges", func() bool {
		for range 10 {
			began := time.Now()
			if exchange(); time.Since(began) >= beforeDelayedACK {
				return false
			}
		}
		return true
	})
}

// writePieces writes each piece separately, with Nagle's algorithm.
func writePieces(c duplex, pieces ...string) {
	c.(*net.TCPConn).SetNoDelay(false)
	for _, piece := range pieces {
		io.WriteString(c, piece)
	}
}

// startPieceServer starts a server that answers each request with writePieces.
func startPieceServer(t *testing.T, pieces ...string) string {
	return startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			request, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			io.Copy(io.Discard, request.Body)
			writePieces(c, pieces...)
		}
	})
}

// askInPieces sends a request, and reads up to an exclamation mark.
func askInPieces(t *testing.T, c duplex, pieces ...string) {
	t.Helper()
	writePieces(c, pieces...)
	if got, err := bufio.NewReader(c).ReadString('!'); err != nil {
		t.Fatalf("got %.80q, then %v", got, err)
	}
}

func TestMessagesInPiecesDoNotWait(t *testing.T) {
	needNativeSockets(t)
	const get, ok = "GET / HTTP/1.1\r\nHost: a\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n"
	t.Run("large bodies", func(t *testing.T) {
		most := "Content-Length: 12001\r\n\r\n" + strings.Repeat("a", 12000)
		c := newFrameWeb(t, startPieceServer(t, "HTTP/1.1 200 OK\r\n"+most, "!")).dial()
		wantPrompt(t, func() { askInPieces(t, c, "PUT / HTTP/1.1\r\nHost: a\r\n"+most, "!") })
	})
	t.Run("a gateway's answer", func(t *testing.T) {
		s := newFrameWeb(t, startPieceServer(t, ok+"!"))
		s.askGateway("/", startPieceServer(t, ok, "a"))
		c := s.dial()
		wantPrompt(t, func() { askInPieces(t, c, get+"\r\n") })
	})
	t.Run("a WebSocket's greeting", func(t *testing.T) {
		const upgrade = "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"
		s := newFrameWeb(t, startPieceServer(t, "HTTP/1.1 101 Switching Protocols\r\n"+upgrade, "!"))
		wantPrompt(t, func() {
			c := s.dial()
			defer c.Close()
			askInPieces(t, c, get+upgrade)
		})
	})
	t.Run("a client's frames", func(t *testing.T) {
		c := newFrameWeb(t, startPieceServer(t, ok+"!")).frameClient(t)
		c.conn.(*net.TCPConn).SetNoDelay(false)
		wantPrompt(t, func() {
			c.WriteWindowUpdate(0, 1)
			id, _ := c.request("GET", "/", true)
			if got := c.response(id); got != "200 !" {
				t.Fatalf("got %q", got)
			}
		})
	})
	t.Run("a server's frames", func(t *testing.T) {
		c := newFrameWeb(t, startServer(t, loopback, func(c duplex) {
			c.(*net.TCPConn).SetNoDelay(false)
			answerCalls(c, func() bool { return http2.NewFramer(c, nil).WriteWindowUpdate(0, 1) == nil })
		})).frameClient(t)
		wantPrompt(t, func() {
			if got := c.call(); got != "200 " {
				t.Fatalf("got %q", got)
			}
		})
	})
}
