package control

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"
)

// quietTime is how long a peer must have been silent at lineTimeout for an unterminated command to
// count as complete.
const quietTime = time.Second

var (
	errSilent     = errors.New("nothing sent")
	errUnfinished = fmt.Errorf("command not finished within %v", lineTimeout)
	errLong       = fmt.Errorf("command longer than %d bytes", MaxLine)
	errFull       = fmt.Errorf("all %d control connections are busy", MaxPeers)
)

// readLine reads one command. It ends at the first CR, LF or NUL, or at the end of the stream; the
// rest is input. The original did a single read and needed no terminator, so some scripts send
// none and wait for the answer. At the timeout, what has arrived is therefore the command, unless
// data arrived within quietTime and more may follow.
func readLine(c net.Conn) (command, error) {
	begin := time.Now()
	if err := c.SetReadDeadline(begin.Add(lineTimeout)); err != nil {
		return command{}, err
	}
	var (
		buf  = make([]byte, MaxLine+1)
		n    int
		last = begin
	)
	for {
		m, err := c.Read(buf[n:])
		if i := slices.IndexFunc(buf[n:n+m], isLineEnd); i >= 0 {
			return command{string(buf[:n+i]), buf[n+i] == endMarker, buf[n+i+1 : n+m]}, nil
		}
		if m > 0 {
			n, last = n+m, time.Now()
		}
		switch {
		case n > MaxLine:
			return command{}, errLong
		case err == nil:
		case errors.Is(err, io.EOF):
			return command{text: string(buf[:n])}, nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return command{}, err
		case n == 0:
			return command{}, errSilent
		case time.Since(last) < quietTime:
			return command{}, errUnfinished
		default:
			return command{text: string(buf[:n])}, nil
		}
	}
}

// command is a line without its terminator.
type command struct {
	text string
	// wantsMarker is set if the line ended with endMarker: the peer wants the reply to end with it
	// too.
	wantsMarker bool
	rest        []byte // what was read beyond the terminator
}

// endMarker ends a command, and then its reply as well. Without it, a complete reply would look the
// same as a process that died before carrying out the command. The original treats this byte as a
// line end.
const endMarker = 0

// isLineEnd reports whether b ends a command.
func isLineEnd(b byte) bool { return b == '\n' || b == '\r' || b == 0 }
