package http1

import (
	"fmt"
	"strings"
	"testing"
)

const (
	okLine     = "HTTP/1.1 200 OK\r\n"
	chunkedEnd = "Transfer-Encoding: chunked\r\n\r\n"
)

// decode describes the parts of a response that comes in pieces of that size. used is the length
// of the response, or 0 if it has not ended.
func decode(t *testing.T, text string, size int) (parts string, used int, _ error) {
	var d Decoder
	var out strings.Builder
	for used < len(text) && !d.Done() {
		piece := []byte(text[used:min(used+size, len(text))])
		part, data, n, err := d.Next(piece, 1+size/2)
		if used += n; err != nil {
			return out.String(), 0, err
		}
		switch part {
		case PartBody:
			out.Write(data)
		case PartHead, PartTrailer:
			fmt.Fprintf(&out, "[%d", d.Status)
			for name, value := range d.EndToEnd(data) {
				if !isToken(name) || strings.ContainsAny(string(value), "\x00\r\n") {
					t.Fatalf("passed on %q: %q", name, value)
				}
				fmt.Fprintf(&out, " %s=%s", name, value)
			}
			out.WriteString("]")
		}
		clear(piece) // the caller reuses its buffer
	}
	if !d.Done() {
		used = 0
	}
	return out.String(), used, nil
}

var decoderCases = []struct {
	text, want string
	err        error
}{
	{okLine + "A: 1\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi, and more", "[200 A=1]hi", nil},
	{"HTTP/1.1 100 \r\n\r\n\r\n" + okLine + chunkedEnd + "2 ;x\r\nhi\r\n0\r\nB: 2\r\n\r\n", "[100][200]hi[200 B=2]", nil},
	{"HTTP/1.0 200\nA: 1\r\n 2\nConnection: b\nB: 2\n\nhi", "[200 A=1   2]hi", nil},
	{okLine + "A: 1\r\n\tB: 2\r\n\r\n", "[200 A=1  \tB: 2]", nil},
	{okLine + "\vTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n0\r\n\r\n", "[200]0", nil},
	{okLine + " Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n0\r\n\r\n", "", errFold},
	{"SSH-2.0\r\n\r\n", "", errStatusLine},
	{"HTTP/1.1 101 \r\n\r\n", "", errUpgrade},
	{okLine + "A: 1\rB: 2\r\n\r\n", "", errControl},
	{okLine + "A: \x00\r\n\r\n", "", errControl},
	{okLine + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n", "", errLength},
	{okLine + "Content-Length: -1\r\n\r\n", "", errLength},
	{okLine + "Transfer-Encoding: gzip, chunked\r\n\r\n", "", errEncoding},
	{okLine + chunkedEnd + "x\r\n", "[200]", errChunk},
	{okLine + chunkedEnd + "1\r\nhi\r\n", "[200]h", errChunk},
	{okLine + strings.Repeat("A: 1\r\n", MaxHeadSize/5), "", errHeadSize},
}

func TestDecoder(t *testing.T) {
	for _, c := range decoderCases {
		for size := 1; size <= min(len(c.text), 100); size += 1 + len(c.text)/1000 {
			if got, _, err := decode(t, c.text, size); got != c.want || err != c.err { //nolint:errorlint // never wrapped
				t.Fatalf("%.80q in pieces of %d: got %q and %v, want %q and %v", c.text, size, got, err, c.want, c.err)
			}
		}
	}
}

// FuzzDecoder also checks that a response ends at the same byte for the ResponseParser, unless that
// gives up. Otherwise the rest could reach the next user of the server's connection.
func FuzzDecoder(f *testing.F) {
	for _, c := range decoderCases[:len(decoderCases)-1] {
		f.Add(c.text, uint8(0))
	}
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		want, used, wantErr := decode(t, text, 2*len(text))
		if got, n, err := decode(t, text, int(size)+1); got != want || n != used || err != wantErr { //nolint:errorlint // never wrapped
			t.Fatalf("in pieces: %q, %d, %v; at once: %q, %d, %v", got, n, err, want, used, wantErr)
		}
		q := queue{pending: []Request{{}}}
		p, end := ResponseParser{Pending: &q}, 0
		for ; end < len(text) && len(q.pending) > 0; end++ {
			p.Parse([]byte{text[end]})
		}
		if len(q.pending) > 0 {
			end = 0
		}
		if wantErr == nil && !q.lost && end != used {
			t.Fatalf("the response ends at %d for the parser, and at %d for the decoder", end, used)
		}
	})
}
