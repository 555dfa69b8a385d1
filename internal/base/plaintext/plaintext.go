// Package plaintext turns the bytes of a file that a person has edited into text. A byte order mark
// selects UTF-8 or UTF-16, and is removed. Text without a mark is not changed.
package plaintext

import (
	"io"
	"iter"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

// Reader returns the text of r.
func Reader(r io.Reader) io.Reader { return transform.NewReader(r, decoder()) }

// Of returns the text of a whole file.
func Of(contents []byte) string {
	text, _, _ := transform.Bytes(decoder(), contents) // invalid input is replaced, not refused
	return string(text)
}

// OfJoined is Of for a file that is commonly made by concatenating others. It also removes the marks
// of the later parts.
func OfJoined(contents []byte) string { return strings.ReplaceAll(Of(contents), "\ufeff", "") }

// Entries yields the lines of a list, which may be joined from several files, each with its number and
// without the white space around it. It skips blank lines, and those that begin with #.
func Entries(contents []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for line := range strings.Lines(lineEnds.Replace(OfJoined(contents))) {
			number++
			line = strings.TrimSpace(line)
			if line != "" && line[0] != '#' && !yield(number, line) {
				return
			}
		}
	}
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
