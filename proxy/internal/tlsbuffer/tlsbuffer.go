// Package tlsbuffer lets TLS connections share their input buffers. Package tls keeps one for each
// connection, which grows to 40 KiB with the first large records and never shrinks.
//
// No API reaches that buffer, so it is found by reflection. With a release of Go that has no such
// field, connections keep their buffers, and this package's test fails.
package tlsbuffer

import (
	"bytes"
	"crypto/tls"
	"errors"
	"os"
	"reflect"
	"unsafe"
)

const (
	size     = 40 << 10 // a bytes.Buffer grows unless it has room for two records
	maxSpare = 16
)

var records, handshake = bufferField("rawInput"), bufferField("hand")

// bufferField returns the accessor of a buffer in tls.Conn. That returns nil if there is none.
func bufferField(name string) func(*tls.Conn) *bytes.Buffer {
	f, ok := reflect.TypeFor[tls.Conn]().FieldByName(name)
	if !ok || len(f.Index) != 1 || f.Type != reflect.TypeFor[bytes.Buffer]() {
		return func(*tls.Conn) *bytes.Buffer { return nil }
	}
	return func(c *tls.Conn) *bytes.Buffer { return (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(c), f.Offset)) }
}

// A Pool has the spare buffers of one goroutine. The zero value is ready.
type Pool struct{ spare []bytes.Buffer }

// Read reads from c until b is full or there is an error, such as a timeout for lack of data. After
// a timeout, c keeps a buffer only for an incomplete record. No other goroutine may use c meanwhile.
func (p *Pool) Read(c *tls.Conn, b []byte) (n int, err error) {
	in := records(c)
	if in != nil && in.Cap() == 0 {
		*in = p.get()
	}
	for m := 0; n < len(b) && err == nil; n += m {
		m, err = c.Read(b[n:])
	}
	// In every other case, an empty buffer may still back plaintext that c has not returned.
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.takeIfEmpty(in)
		if messages := handshake(c); messages != nil && messages.Len() == 0 {
			*messages = bytes.Buffer{}
		}
	}
	return n, err
}

func (p *Pool) get() (b bytes.Buffer) {
	last := len(p.spare) - 1
	if last < 0 {
		return *bytes.NewBuffer(make([]byte, 0, size))
	}
	b, p.spare[last] = p.spare[last], bytes.Buffer{}
	p.spare = p.spare[:last]
	return b
}

func (p *Pool) takeIfEmpty(b *bytes.Buffer) {
	if b == nil || b.Len() > 0 {
		return
	}
	if b.Cap() == size && len(p.spare) < maxSpare {
		b.Reset()
		p.spare = append(p.spare, *b)
	}
	*b = bytes.Buffer{}
}
