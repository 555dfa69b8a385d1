package load

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
)

// A message is a request or response of HTTP/1.1. Package net/http would take more CPU time than
// the proxies, and leave them a smaller part of each round.
type message struct {
	line   string // the first
	length int    // of the body
	cookie string // name=value of Set-Cookie
	last   bool   // Connection: close
}

var bodies = sync.Pool{New: func() any { return new([MaxBody]byte) }}

// readMessage reads a message, and discards its body.
func readMessage(r *bufio.Reader) (m message, err error) {
	for {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return m, err
		}
		if line = bytes.TrimSpace(line); len(line) == 0 {
			break
		}
		switch name, value, _ := bytes.Cut(line, []byte(": ")); {
		case m.line == "":
			m.line = string(line)
		case bytes.EqualFold(name, []byte("Content-Length")):
			if m.length, err = parseSize(string(value)); err != nil {
				return m, err
			}
		case bytes.EqualFold(name, []byte("Connection")):
			m.last = bytes.EqualFold(value, []byte("close"))
		case bytes.EqualFold(name, []byte("Set-Cookie")):
			m.cookie, _, _ = strings.Cut(string(value), ";")
		}
	}
	body := bodies.Get().(*[MaxBody]byte)
	defer bodies.Put(body)
	_, err = io.ReadFull(r, body[:m.length])
	return m, err
}

func parseSize(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > MaxBody {
		return 0, fmt.Errorf("%q is not a size from 0 to %d", text, MaxBody)
	}
	return n, nil
}
