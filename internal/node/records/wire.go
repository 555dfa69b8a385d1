package records

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
	"unicode"
)

// A stream begins with two bytes from the node that opened it: its kind and its topic. That node
// then sends one message at a time, and each gets a reply.
//
//	table:   opening reply (update reply)*
//	calls:   opening (bytes reply)*
//	update:  ('+' bytes bytes | '-' bytes)* ('W' | 'C' | 'E')
//	reply:   ('y' | 'n') bytes
//	bytes:   a length as uvarint, and as many bytes
const (
	forTable = 'T'
	forCalls = 'Q'

	opPut    = '+'
	opDelete = '-'

	updateWhole   = 'W' // the records are the whole table
	updateChanges = 'C' // without any, it is a heartbeat
	updateEnd     = 'E' // the table was closed

	replyOK    = 'y'
	replyError = 'n'

	maxErrorText = 400
)

var errMalformed = errors.New("malformed stream of records")

// update is one message of a table's stream.
type update struct {
	kind    byte
	put     []Record
	deleted []string
}

// remoteError is an error that the other node has replied with. The stream is still usable.
type remoteError string

func (e remoteError) Error() string { return string(e) }

// stream is a connection on which every read and write must make progress.
type stream struct {
	conn *timedConn
	r    *bufio.Reader
	w    *bufio.Writer // keeps its first error, which Flush returns
}

func newStream(c net.Conn) *stream {
	t := &timedConn{Conn: c, limit: silenceLimit}
	return &stream{conn: t, r: bufio.NewReader(t), w: bufio.NewWriterSize(t, 16<<10)}
}

func (s *stream) close() { s.conn.Conn.Close() }

// timedConn fails a read or write that takes longer than limit.
type timedConn struct {
	net.Conn
	limit time.Duration
}

func (c *timedConn) Read(b []byte) (int, error) {
	c.Conn.SetReadDeadline(time.Now().Add(c.limit))
	return c.Conn.Read(b)
}

func (c *timedConn) Write(b []byte) (int, error) {
	c.Conn.SetWriteDeadline(time.Now().Add(c.limit))
	return c.Conn.Write(b)
}

func (s *stream) writeOpening(kind byte, t Topic) {
	s.w.WriteByte(kind)
	s.w.WriteByte(byte(t))
}

func (s *stream) readOpening() (kind byte, t Topic, err error) {
	var b [2]byte
	_, err = io.ReadFull(s.r, b[:])
	return b[0], Topic(b[1]), err
}

func (s *stream) writeReply(body []byte, failure error) error {
	if failure != nil {
		s.w.WriteByte(replyError)
		writeText(s.w, failure.Error()[:min(len(failure.Error()), maxErrorText)])
	} else {
		s.w.WriteByte(replyOK)
		writeBytes(s.w, body)
	}
	return s.w.Flush()
}

// awaitReply sends what was written, and reads the reply.
func (s *stream) awaitReply() ([]byte, error) {
	if err := s.w.Flush(); err != nil {
		return nil, err
	}
	return readReply(s.r)
}

func readReply(r *bufio.Reader) ([]byte, error) {
	switch kind, err := r.ReadByte(); {
	case err != nil:
		return nil, err
	case kind == replyOK:
		return readBytes(r, MaxValue)
	case kind != replyError:
		return nil, fmt.Errorf("%w: reply %#x", errMalformed, kind)
	}
	text, err := readBytes(r, maxErrorText)
	if err != nil {
		return nil, err
	}
	return nil, remoteError(strings.Map(printable, string(text)))
}

// printable keeps another node's text from forging lines in a log.
func printable(r rune) rune {
	if unicode.IsPrint(r) {
		return r
	}
	return '?'
}

func writeUpdate(w *bufio.Writer, u update) {
	for _, r := range u.put {
		w.WriteByte(opPut)
		writeText(w, r.Key)
		writeBytes(w, r.Value)
	}
	for _, key := range u.deleted {
		w.WriteByte(opDelete)
		writeText(w, key)
	}
	w.WriteByte(u.kind)
}

func readUpdate(r *bufio.Reader) (update, error) {
	var u update
	for size := 0; size <= maxBytes+maxChanges*MaxKey && len(u.put)+len(u.deleted) <= MaxRecords+maxChanges; {
		op, err := r.ReadByte()
		if err != nil {
			return update{}, err
		}
		switch {
		case op == updateChanges, op == updateWhole && u.deleted == nil, op == updateEnd && u.deleted == nil && u.put == nil:
			u.kind = op
			return u, nil
		case op != opPut && op != opDelete:
			return update{}, fmt.Errorf("%w: operation %#x", errMalformed, op)
		}
		key, err := readBytes(r, MaxKey)
		if err != nil {
			return update{}, err
		}
		size += len(key)
		if op == opDelete {
			u.deleted = append(u.deleted, string(key))
			continue
		}
		value, err := readBytes(r, MaxValue)
		if err != nil {
			return update{}, err
		}
		size += len(value)
		u.put = append(u.put, Record{string(key), value})
	}
	return update{}, fmt.Errorf("%w: more than a table holds", errMalformed)
}

func writeLength(w *bufio.Writer, n int) {
	_, _ = w.Write(binary.AppendUvarint(w.AvailableBuffer(), uint64(n))) // see stream.w
}

func writeText(w *bufio.Writer, s string) {
	writeLength(w, len(s))
	w.WriteString(s)
}

func writeBytes(w *bufio.Writer, b []byte) {
	writeLength(w, len(b))
	_, _ = w.Write(b) // see stream.w
}

func readBytes(r *bufio.Reader, limit int) ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	if n > uint64(limit) {
		return nil, fmt.Errorf("%w: %d bytes, the limit is %d", errMalformed, n, limit)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	return b, nil
}
