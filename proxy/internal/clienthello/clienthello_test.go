package clienthello

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
)

// wire is a connection on which nobody answers.
type wire struct {
	net.Conn
	in, out bytes.Buffer
}

func (w *wire) Read(b []byte) (int, error)  { return w.in.Read(b) }
func (w *wire) Write(b []byte) (int, error) { return w.out.Write(b) }

// hello is that of package tls, which has a post-quantum key, in records of a size.
func hello(name string, size int) (records []byte) {
	var w wire
	tls.Client(&w, &tls.Config{ServerName: name, InsecureSkipVerify: true}).Handshake()
	for part := range slices.Chunk(w.out.Bytes()[5:], size) {
		records = append(append(records, 22, 3, 1, byte(len(part)>>8), byte(len(part))), part...)
	}
	return records
}

func TestNameIsKnownWithTheLastByte(t *testing.T) {
	for _, size := range []int{3, 100, 1 << 14} {
		for _, want := range []string{"www.example.com", ""} {
			b := hello(want, size)
			sent := bytes.Clone(b)
			for n := range b {
				if _, done := ServerName(b[:n]); done {
					t.Fatalf("records of %d: done after %d of %d bytes", size, n, len(b))
				}
			}
			if got, done := ServerName(b); string(got) != want || !done || !bytes.Equal(b, sent) {
				t.Errorf("records of %d: %q, done %v, untouched %v; want %q", size, got, done, bytes.Equal(b, sent), want)
			}
		}
	}
}

func TestNobodyWaitsForWhatIsNoHello(t *testing.T) {
	endless := bytes.Repeat([]byte{22, 3, 1, 0, 4, 1, 255, 255, 255}, MaxSize/8)
	for _, b := range [][]byte{[]byte("G"), {22, 9}, {22, 3, 1, 0, 0}, {22, 3, 1, 0, 1, 2}, endless} {
		if name, done := ServerName(b); name != nil || !done {
			t.Errorf("%.20q: %q, done %v; want no name, and done", b, name, done)
		}
	}
}

func FuzzSameNameAsPackageTLS(f *testing.F) {
	f.Add(hello("www.example.com", 1<<14))
	f.Add(hello("a.test", 200))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, _ := ServerName(b)
		var w wire
		w.in.Write(b)
		tls.Server(&w, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			if got != nil && string(got) != h.ServerName {
				t.Errorf("name %q, package tls reads %q", got, h.ServerName)
			}
			return nil, io.EOF
		}}).Handshake()
	})
}
