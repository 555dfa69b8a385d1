package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"pen/internal/base/textfmt"
)

// printNotices prints the warnings and hints that have not been shown yet. Standing advice goes only
// to a terminal.
func (r *request) printNotices(stderr io.Writer) {
	for _, n := range r.Notices.Take() {
		if !n.Standing || isTerminal(stderr) {
			fmt.Fprintln(stderr, textfmt.Printable(n.String()))
		}
	}
}

// writeJSON prints an object as one line, with the warnings and hints under the key "notices". The
// key is appended to the text, since decoding pen's own JSON would reorder it.
func (r *request) writeJSON(w io.Writer, result any) error {
	line, err := compactJSON(result)
	if err != nil {
		return err
	}
	if all := r.Notices.Take(); len(all) > 0 {
		more, err := compactJSON(object{"notices": all})
		if err != nil {
			return err
		}
		if line = bytes.TrimSuffix(line, []byte("}")); len(line) > len("{") {
			line = append(line, ',')
		}
		line = append(line, more[len("{"):]...)
	}
	_, err = w.Write(append(line, '\n'))
	return err
}

func compactJSON(v any) ([]byte, error) {
	var b bytes.Buffer
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	err := out.Encode(v)
	return bytes.TrimSpace(b.Bytes()), err
}
