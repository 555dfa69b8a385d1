//go:build linux

package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
)

// panicLine matches what the runtime writes when it ends a program, and the log line of a panic
// that was recovered.
var panicLine = regexp.MustCompile(`(?m)^(fatal error: |.*\bpanic(ked)?\b).*$`)

// logReader reads the logs of all processes that have run on the nodes, each line once. It maps a
// file to the number of bytes read.
type logReader map[string]int64

// panics returns the first new line about a panic of each log in dir.
func (r logReader) panics(node, dir string) (wrong []string) {
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log")) // the pattern is valid
	for _, log := range logs {
		text, err := r.newLines(log)
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("the log of %s can not be read: %v", node, err))
		} else if line := panicLine.Find(text); line != nil {
			wrong = append(wrong, fmt.Sprintf("a panic on %s, in %s: %s", node, filepath.Base(log), line))
		}
	}
	return wrong
}

func (r logReader) newLines(log string) ([]byte, error) {
	f, err := os.Open(log)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if _, err := f.Seek(r[log], io.SeekStart); err != nil {
		return nil, err
	}
	text, err := io.ReadAll(f)
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	r[log] += int64(len(text))
	return text, err
}
