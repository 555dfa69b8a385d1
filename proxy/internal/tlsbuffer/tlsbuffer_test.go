package tlsbuffer

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
)

// wire is a pipe during the handshake. Then it stores what is written, and lets the test say how
// much of that has arrived.
type wire struct {
	net.Conn
	stored  *bytes.Buffer
	arrived int
	closed  bool // EOF follows what is stored
}

func (w *wire) Write(b []byte) (int, error) {
	if w.stored == nil {
		return w.Conn.Write(b)
	}
	return w.stored.Write(b)
}

func (w *wire) Read(b []byte) (int, error) {
	if w.stored == nil {
		return w.Conn.Read(b)
	}
	if w.closed && w.stored.Len() == 0 {
		return 0, io.EOF
	}
	n := copy(b, w.stored.Next(min(len(b), w.arrived)))
	if w.arrived -= n; n == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return n, nil
}

type link struct {
	client, server *tls.Conn
	toServer       *wire
	unread         bytes.Buffer // plaintext
}

func newLink(t *testing.T, version uint16) *link {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.NewChaCha8([32]byte{}), &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		MaxVersion:   version, InsecureSkipVerify: true, SessionTicketsDisabled: true,
	}
	var near, far wire
	near.Conn, far.Conn = net.Pipe()
	l := &link{client: tls.Client(&near, config), server: tls.Server(&far, config), toServer: &far}
	done := make(chan error)
	go func() { done <- l.client.Handshake() }()
	if err := errors.Join(l.server.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	near.stored = new(bytes.Buffer)
	far.stored = near.stored
	return l
}

// sharesBuffers reports whether this release of Go has the fields.
func sharesBuffers() bool { return records(new(tls.Conn)) != nil && handshake(new(tls.Conn)) != nil }

// Records arrive in pieces and are read in pieces, while other connections use the pool.
func TestConnectionsShareBuffersButNoData(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, b := rand.New(source), make([]byte, 1<<16)
	piece := func() []byte { return b[:1+random.IntN(1<<random.IntN(17))] }
	links := []*link{newLink(t, tls.VersionTLS13), newLink(t, tls.VersionTLS13), newLink(t, tls.VersionTLS12)}
	var p Pool
	idle := 0
	for step := range 10_000 {
		l := links[random.IntN(len(links))]
		if data := piece(); l.unread.Len() == 0 {
			source.Read(data)
			l.client.Write(data)
			l.unread.Write(data)
		}
		l.toServer.arrived = len(piece())
		n, err := p.Read(l.server, piece())
		if err != nil && !os.IsTimeout(err) || !bytes.Equal(b[:n], l.unread.Next(n)) {
			t.Fatalf("step %d: got %d bytes, %v; want what was sent", step, n, err)
		}
		if err != nil && l.unread.Len() == 0 && sharesBuffers() {
			idle++
			if held := records(l.server).Cap() + handshake(l.server).Cap(); held > 0 {
				t.Fatalf("step %d: an idle connection holds %d bytes", step, held)
			}
		}
	}
	if !sharesBuffers() {
		t.Skip("the data is right; the sizes need fields that this release of Go hides")
	}
	if idle < 100 {
		t.Errorf("connections were idle %d times, want 100 at least", idle)
	}
}

func TestAFailedConnectionSharesNoBuffer(t *testing.T) {
	l := newLink(t, tls.VersionTLS12)
	l.client.Write([]byte("damaged"))
	record := l.toServer.stored.Bytes()
	record[len(record)-1]++
	l.toServer.arrived = len(record)
	var p Pool
	if _, err := p.Read(l.server, make([]byte, 100)); err == nil || os.IsTimeout(err) || len(p.spare) > 0 {
		t.Errorf("got %v and %d spare buffers, want a failure and none", err, len(p.spare))
	}
}

func TestAClosedConnectionReturnsItsBuffer(t *testing.T) {
	if !sharesBuffers() {
		t.Skip("needs fields that this release of Go hides")
	}
	for _, notifies := range []bool{true, false} {
		l := newLink(t, tls.VersionTLS13)
		l.client.Write([]byte("last words"))
		if notifies {
			l.client.CloseWrite()
		}
		l.toServer.arrived, l.toServer.closed = l.toServer.stored.Len(), true
		var p Pool
		p.spare = append(p.spare, p.get())
		b := make([]byte, 100)
		for _, want := range []string{"last words", ""} {
			if n, err := p.Read(l.server, b); string(b[:n]) != want || !errors.Is(err, io.EOF) || len(p.spare) != 1 {
				t.Errorf("close_notify %v: got %q, %v and %d spare buffers, want %q, EOF and 1", notifies, b[:n], err, len(p.spare), want)
			}
		}
	}
}
