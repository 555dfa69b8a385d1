// Package plaintext turns the bytes of a file that a person has edited into text.
package plaintext

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Reader returns r without its byte order mark, as UTF-8. Text without a mark is not changed.
func Reader(r io.Reader) io.Reader { return transform.NewReader(r, unicode.BOMOverride(transform.Nop)) }

// Of is Reader for a whole file.
func Of(b []byte) string {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // invalid input is replaced, not refused
	return string(text)
}
