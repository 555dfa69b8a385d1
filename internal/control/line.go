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

// quietTime is how long a peer must have been silent, when its time is over, for
// an unterminated command to count as whole.
const quietTime = time.Second

var (
	errSilent     = errors.New("nothing sent")
	errUnfinished = fmt.Errorf("command not finished within %v", lineTimeout)
	errLong       = fmt.Errorf("command longer than %d bytes", MaxLine)
	errFull       = fmt.Errorf("all %d control connections are busy", MaxPeers)
)

// readLine reads one command. It ends at the first CR, LF or NUL, or with the
// stream; what follows is not looked at. The original did a single read and
// needed no terminator, so scripts exist that send none and wait for the
// answer: when the time is over, what has come is the command, unless the last
// of it came just now and more may be on its way.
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
			return command{string(buf[:n+i]), buf[n+i] == endMarker}, nil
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

// command is a line without what ended it.
type command struct {
	text string
	// wantsMarker says that the peer wants to know whether it has got all of the reply: it
	// ended the line with the byte whole.
	wantsMarker bool
}

// endMarker ends a command, and then the reply as well. The end of the stream alone would
// look the same when the process dies before it has done what it was asked for. To the
// original it is one of the bytes that end a line.
const endMarker = 0

// isLineEnd reports whether b ends a command.
func isLineEnd(b byte) bool { return b == '\n' || b == '\r' || b == 0 }
