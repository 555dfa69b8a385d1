package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"pen/internal/base/notice"
	"pen/internal/base/textfmt"
	"pen/internal/config"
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

// addHints adds the standing advice that depends on what only penctl sees: the caller's files, and
// where the reply has gone. accepted is false if pen has refused the command.
func (r *request) addHints(accepted bool, stdout io.Writer) {
	var text string
	switch {
	case accepted && command(r.words) == "status" && r.format == "" && !isTerminal(stdout):
		text = "in a pipe, status prints HTML; for text, use penctl top"
	case !accepted && r.diffsFile():
		text = "diff takes the name of a node; to preview a file, run `penctl apply " + r.words[1] + " check`"
	case !accepted && len(r.words) == 2 && r.words[0] == "help":
		text = config.HelpHint(r.words[1])
	}
	if text != "" {
		r.Notices.Add(notice.Notice{Kind: notice.KindHint, Text: text, Standing: true})
	}
}

// diffsFile reports whether the command is diff with the name of a file, where a node is expected.
func (r *request) diffsFile() bool {
	return len(r.words) == 2 && r.words[0] == "diff" && isFile(r.words[1])
}

func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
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
