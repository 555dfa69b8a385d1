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

// Mode is that of files that are made here: they tell who came.
const Mode fs.FileMode = 0o640

// file is a file, a device or a pipe.
type file struct {
	out         io.Writer
	f           *os.File // nil: not ours to close
	maxWrite    int      // most to write with one call
	partialLine []byte   // the rest of a line of which the beginning was written
}

// OpenFile opens a file to append to. What is not there is made, and others than
// owner and group may not read it: it tells who came. A pipe need not have a reader yet, and
// may lose it and get another one.
func OpenFile(name string) (Target, error) { return openFile(name, os.O_CREATE) }

// CheckFile tells why OpenFile would fail, as far as that is known without making the
// file: not whether it may be made in its directory.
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
		part := whole(lines, t.maxWrite)
		n, err := t.out.Write(part)
		if err != nil {
			t.partialLine = bytes.Clone(rest(part, n))
			return bytes.Count(lines[n+len(t.partialLine):], newline), err
		}
		lines = lines[len(part):]
	}
	return 0, nil
}

// whole returns as many whole lines as fit, and one at least.
func whole(lines []byte, most int) []byte {
	if len(lines) <= most {
		return lines
	}
	if i := bytes.LastIndexByte(lines[:most], '\n'); i >= 0 {
		return lines[:i+1]
	}
	return lines[:bytes.IndexByte(lines, '\n')+1]
}

// rest returns what is missing of the line in which n is, if it was begun.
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

// sendTime is how long one datagram may take.
const sendTime = time.Second

// Datagrams sends each line to conn, which keeps their borders.
func Datagrams(conn net.Conn) Target { return datagrams{conn} }

func (t datagrams) Write(lines []byte) (lost int, err error) {
	for line := range bytes.Lines(lines) {
		_ = t.conn.SetWriteDeadline(time.Now().Add(sendTime))
		_, e := t.conn.Write(line)
		if e != nil && !errors.Is(e, os.ErrDeadlineExceeded) {
			_, e = t.conn.Write(line) // that was about the one before, which nobody took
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
