package deflate

import (
	"bytes"
	"compress/gzip"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

var text = bytes.Repeat([]byte("<li>a line of a page</li>\n"), 4000)

// piece returns a copy of the next piece of s.
func piece(c *Compressor, s *Stream, b []byte, last bool) []byte {
	c.Begin(s)
	c.Write(b)
	return bytes.Clone(c.End(last))
}

func wantDecoded(t *testing.T, stream, want []byte) {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d bytes, %v; want the %d that were written", len(got), err, len(want))
	}
}

func TestAStreamUsesItsHistoryUntilAnotherIntervenes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Compressor
		var a, b Stream
		line := []byte("Nothing in this sentence, which is long enough for a search, comes twice.")
		first := piece(&c, &a, line, false)
		second := piece(&c, &a, line, false)
		other := piece(&c, &b, line, false)
		third := piece(&c, &a, line, false)
		if len(second) > len(line)/2 {
			t.Errorf("a repeated line takes %d bytes, want a match", len(second))
		}
		if !bytes.Equal(other, first) || !bytes.Equal(third, first[len(header):]) {
			t.Errorf("after another stream: got %q and %q, want %q as at first", other, third, first)
		}
	})
}

func TestDataIsStoredWhileTimeIsOwed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Compressor
		var s Stream
		stream := piece(&c, &s, text, false)

		c.Begin(&s)
		c.Write(text)
		time.Sleep(maxDebt + time.Millisecond) // as if compressing took that long
		stream = append(stream, c.End(false)...)
		if got := c.TakeCounts(); got != (Counts{In: 2 * uint64(len(text)), Out: uint64(len(stream))}) {
			t.Errorf("within the burst: got %+v", got)
		}

		odd := text[1:] // shifts the text, so that a match across the stored data would show
		stream = append(stream, piece(&c, &s, odd, false)...)
		if got := c.TakeCounts(); got.Stored != uint64(len(odd)) || got.Out <= got.In {
			t.Errorf("after the burst: got %+v, want all stored", got)
		}

		time.Sleep(time.Millisecond)
		stream = append(stream, piece(&c, &s, text[3:], true)...)
		if got := c.TakeCounts(); got.Stored != 0 || got.Out > got.In/10 {
			t.Errorf("after a pause: got %+v, want all compressed", got)
		}
		wantDecoded(t, stream, bytes.Join([][]byte{text, text, odd, text[3:]}, nil))
	})
}

func TestAnEmptyStreamNeedsNoWriter(t *testing.T) {
	var c Compressor
	c.Begin(new(Stream))
	wantDecoded(t, c.End(true), nil)
	if c.writer != nil {
		t.Error("got a writer, want none")
	}
}
