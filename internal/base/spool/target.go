package spool

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// fileWriteSize is how much is written to a file with one call.
const fileWriteSize = 64 << 10

// Mode is the mode of new log files. They contain client addresses, so others may not read them.
const Mode fs.FileMode = 0o640

// file is a file, a device or a pipe.
type file struct {
	out         io.Writer
	f           *os.File // nil: not ours to close
	maxWrite    int      // most to write with one call
	partialLine []byte   // unwritten rest of a partly written line
}

// OpenFile opens a file for appending, and creates it with Mode if needed. A pipe need not have a
// reader yet, and its reader may change.
func OpenFile(name string) (Target, error) { return openFile(name, os.O_CREATE) }

// CheckFile returns the error that OpenFile would, as far as that is known without creating the
// file.
func CheckFile(name string) error {
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		if err := CheckDirWritable(filepath.Dir(name)); err != nil {
			return &os.PathError{Op: "open", Path: name, Err: err}
		}
		return nil
	}
	t, err := openFile(name, 0)
	if err != nil {
		return err
	}
	return t.Close()
}

func openFile(name string, create int) (Target, error) {
	flags := os.O_WRONLY | os.O_APPEND | create
	t := &file{maxWrite: fileWriteSize}
	if info, err := os.Stat(name); err == nil {
		switch mode := info.Mode(); {
		case mode&os.ModeNamedPipe != 0:
			// To open a pipe for reading too does not wait for a reader, and
			// gets no error when the reader leaves.
			flags = os.O_RDWR
			t.maxWrite = MaxLine
		case mode&os.ModeSocket != 0:
			return nil, &os.PathError{Op: "open", Path: name, Err: errors.New("is a socket")}
		case mode.IsDir():
			return nil, &os.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
		}
	}
	f, err := os.OpenFile(name, flags|syscall.O_NONBLOCK, Mode)
	if err != nil {
		return nil, err
	}
	t.f, t.out = f, f
	return t, nil
}

// Stream is a writer that stays open, such as standard error.
func Stream(w io.Writer) Target { return &file{out: w, maxWrite: MaxLine} }

// Write writes as much as fits with each call, up to the end of a line. Where a
// disk is full, a call may write less than that: the rest of the line that is cut
// comes first when there is room again.
func (t *file) Write(lines []byte) (lost int, err error) {
	if len(t.partialLine) > 0 {
		n, err := t.out.Write(t.partialLine)
		t.partialLine = t.partialLine[n:]
		if err != nil {
			return bytes.Count(lines, newline), err
		}
	}
	for len(lines) > 0 {
		part := wholeLines(lines, t.maxWrite)
		n, err := t.out.Write(part)
		if err != nil {
			t.partialLine = bytes.Clone(rest(part, n))
			return bytes.Count(lines[n+len(t.partialLine):], newline), err
		}
		lines = lines[len(part):]
	}
	return 0, nil
}

// wholeLines returns as many whole lines as fit in most bytes, and at least one.
func wholeLines(lines []byte, most int) []byte {
	if len(lines) <= most {
		return lines
	}
	if i := bytes.LastIndexByte(lines[:most], '\n'); i >= 0 {
		return lines[:i+1]
	}
	return lines[:bytes.IndexByte(lines, '\n')+1]
}

// rest returns the rest of the line that offset n falls inside; nil at a line boundary.
func rest(lines []byte, n int) []byte {
	if n == 0 || n == len(lines) || lines[n-1] == '\n' {
		return nil
	}
	return lines[n : n+bytes.IndexByte(lines[n:], '\n')+1]
}

// SetDeadline works for pipes. Nothing interrupts a write to a disk.
func (t *file) SetDeadline(end time.Time) {
	if t.f != nil {
		_ = t.f.SetWriteDeadline(end)
	}
}

// Close makes one more attempt at a line that is cut.
func (t *file) Close() error {
	if t.f == nil {
		return nil
	}
	if len(t.partialLine) > 0 {
		_, _ = t.f.Write(t.partialLine)
	}
	return t.f.Close()
}

// datagrams sends one for each line.
type datagrams struct{ conn net.Conn }

// sendTimeout is how long one datagram may take.
const sendTimeout = time.Second

// Datagrams returns a target that sends each line as one datagram.
func Datagrams(conn net.Conn) Target { return datagrams{conn} }

func (t datagrams) Write(lines []byte) (lost int, err error) {
	for line := range bytes.Lines(lines) {
		_ = t.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
		_, e := t.conn.Write(line)
		if e != nil && !errors.Is(e, os.ErrDeadlineExceeded) {
			_, e = t.conn.Write(line) // the error was for the previous datagram (ICMP)
		}
		if e != nil {
			lost++
			err = fmt.Errorf("send: %w", e)
		}
	}
	return lost, err
}

func (t datagrams) SetDeadline(time.Time) {}

func (t datagrams) Close() error { return t.conn.Close() }
