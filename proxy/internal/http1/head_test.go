package http1

import (
	"bytes"
	"slices"
	"testing"
)

// Each byte stands at each place of a word, among the bytes whose borrow could hide or imitate it.
func TestTextLengthFindsTheFirstControlCharacter(t *testing.T) {
	isControl := func(c byte) bool { return c < ' ' || c == 0x7f }
	for _, filler := range []byte{' ', '~', 0x80, 0x9f, 0xa0, 0xff} {
		for at := range 19 {
			for c := range 256 {
				b := append(bytes.Repeat([]byte{filler}, 19), '\r')
				b[at] = byte(c)
				if got, want := textLength(b), slices.IndexFunc(b, isControl); got != want {
					t.Fatalf("%q: got %d, want %d", b, got, want)
				}
			}
		}
	}
}
