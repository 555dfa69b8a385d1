package load

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http/httputil"
	"net/netip"
	"os"
)

// Text is a real file, which servers send as it is and clients want compressed.
type Text struct{ File, Type string }

// read returns size bytes of the text. A shorter file is repeated, which no compressor with gzip's window
// of 32 KiB can see.
func (t Text) read(size int) ([]byte, error) {
	const minSize = 100_000
	text, err := os.ReadFile(t.File)
	if err != nil {
		return nil, fmt.Errorf("%w; .ci/peers bench installs it", err)
	}
	if len(text) < minSize {
		return nil, fmt.Errorf("%s has %d bytes, want at least %d", t.File, len(text), minSize)
	}
	// The beginning of a large document is not typical of it.
	return bytes.Repeat(text, size/len(text)+2)[len(text)/2:][:size], nil
}

// ServeText answers each request with s.Down bytes of s.Text. It returns only with an error.
func ServeText(s Shape, at netip.AddrPort) error {
	body, err := s.Text.read(s.Down)
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", at.String())
	if err != nil {
		return err
	}
	defer ln.Close()
	response := fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", s.Text.Type, len(body), body)
	return accept(ln, func(c net.Conn) {
		for r := bufio.NewReader(c); ; {
			if _, err := readMessage(r); err != nil {
				return
			}
			c.Write(response)
		}
	})
}

// requestText fails unless the text arrives whole, with gzip and in chunks.
func (c *client) requestText() error {
	if _, err := io.WriteString(c.conn, "GET / HTTP/1.1\r\nHost: "+host+"\r\nAccept-Encoding: gzip\r\n\r\n"); err != nil {
		return err
	}
	m, err := readMessage(c.reader)
	if err != nil {
		return err
	}
	if m.length > 0 {
		return fmt.Errorf("wrong answer: %q with a length, want compressed chunks", m.line)
	}
	packed, err := io.ReadAll(httputil.NewChunkedReader(c.reader))
	if err != nil {
		return err
	}
	if _, err := readMessage(c.reader); err != nil { // the empty trailer
		return err
	}
	c.packed.Add(int64(len(packed)))
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	if text, err := io.ReadAll(r); err != nil || !bytes.Equal(text, c.text) {
		return fmt.Errorf("wrong answer: %q with %d bytes that are not the text (%v)", m.line, len(text), err) //nolint:errorlint // err may be nil
	}
	return nil
}

// Packed returns the bytes of the compressed bodies that each proxy has sent in the last Run.
func (c *Clients) Packed() (sizes []int64) {
	for _, t := range c.targets {
		sizes = append(sizes, t.packed.Load())
	}
	return sizes
}
