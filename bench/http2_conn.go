//go:build linux

package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Sizes of RFC 9113 that hold until a peer announces others.
const (
	firstWindow = 65535
	frameSize   = 16 << 10
	tableSize   = 4096
)

// wideWindow is what our ends let a proxy send, as h2load does: they never make it wait.
const wideWindow = 1 << 30

// frameConn is what the client and the server of HTTP/2 have in common. One goroutine reads and
// writes. Writes are buffered until it has nothing left to read, and their errors come up then.
type frameConn struct {
	*http2.Framer
	out      *bufio.Writer
	block    bytes.Buffer
	encoder  *hpack.Encoder
	decoder  *hpack.Decoder
	received uint32 // of DATA since the last WINDOW_UPDATE
}

// newFrameConn sends the preface, if there is one, and the settings. Every header field that
// arrives is passed to field.
func newFrameConn(conn net.Conn, preface string, field func(hpack.HeaderField)) *frameConn {
	c := &frameConn{out: bufio.NewWriterSize(conn, 2*frameSize), decoder: hpack.NewDecoder(tableSize, field)}
	c.encoder = hpack.NewEncoder(&c.block)
	c.Framer = http2.NewFramer(c.out, bufio.NewReaderSize(flushingReader{conn, c.out}, frameSize))
	c.SetReuseFrames()
	c.out.WriteString(preface)
	c.WriteSettings(
		http2.Setting{ID: http2.SettingEnablePush, Val: 0},
		http2.Setting{ID: http2.SettingInitialWindowSize, Val: wideWindow},
	)
	c.WriteWindowUpdate(0, wideWindow-firstWindow)
	return c
}

// flushingReader sends what is buffered before it waits for more.
type flushingReader struct {
	conn net.Conn
	out  *bufio.Writer
}

func (r flushingReader) Read(p []byte) (int, error) {
	if err := r.out.Flush(); err != nil {
		return 0, err
	}
	return r.conn.Read(p)
}

// next reads a frame and does what it asks of the connection as a whole.
func (c *frameConn) next() (http2.Frame, error) {
	frame, err := c.ReadFrame()
	switch f := frame.(type) {
	case *http2.HeadersFrame:
		if !f.HeadersEnded() {
			return nil, errors.New("a head of more than one frame")
		}
		if _, err = c.decoder.Write(f.HeaderBlockFragment()); err == nil {
			err = c.decoder.Close()
		}
	case *http2.DataFrame:
		if c.received += f.Length; c.received >= wideWindow/2 {
			c.WriteWindowUpdate(0, c.received)
			c.received = 0
		}
	case *http2.SettingsFrame:
		if size, ok := f.Value(http2.SettingHeaderTableSize); ok {
			c.encoder.SetMaxDynamicTableSize(size)
		}
		if !f.IsAck() {
			c.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			c.WritePing(true, f.Data)
		}
	case *http2.GoAwayFrame:
		err = fmt.Errorf("GOAWAY with %v", f.ErrCode)
	}
	return frame, err
}

// writeFields sends a head or trailers.
func (c *frameConn) writeFields(stream uint32, fields []hpack.HeaderField, end bool) {
	c.block.Reset()
	for _, f := range fields {
		c.encoder.WriteField(f)
	}
	c.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: end})
}

// fields makes header fields of names and values in turn.
func fields(words ...string) (all []hpack.HeaderField) {
	for i := 0; i < len(words); i += 2 {
		all = append(all, hpack.HeaderField{Name: words[i], Value: words[i+1]})
	}
	return all
}
