package health

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
)

// postgres logs in as the user pen without a password. A request for a password, or an unknown
// user, passes too. The primary check needs a successful login for its query.
type postgres struct{ primary bool }

// The messages, see "Message Formats" in the manual.
const (
	postgresStart   = "\x00\x03\x00\x00" + "user\x00pen\x00database\x00postgres\x00application_name\x00pen\x00\x00"
	postgresQuery   = "SELECT pg_is_in_recovery()\x00"
	maxPostgres     = 64 << 10
	maxPostgresSays = 200 // messages until the answer
)

func (p postgres) talk(_ context.Context, c *conn, _ *Server) error {
	writePostgres(c, 0, postgresStart)
	err := p.follow(c, bufio.NewReader(c))
	if errors.Is(err, errNotPostgres) {
		return c.notProtocol("PostgreSQL")
	}
	writePostgres(c, 'X', "")
	return err
}

// follow reads what the server says until the question is answered.
func (p postgres) follow(w io.Writer, r *bufio.Reader) error {
	for range maxPostgresSays {
		kind, message, err := readPostgres(r)
		if err != nil {
			return err
		}
		switch kind {
		case 'E':
			return p.refused(postgresError(message))
		case 'R':
			switch {
			case !p.primary:
				return nil
			case len(message) < 4 || binary.BigEndian.Uint32(message) != 0:
				return p.refused("28P01", []byte("it asks for a password"))
			}
		case 'Z':
			writePostgres(w, 'Q', postgresQuery)
		case 'D':
			if bytes.HasSuffix(message, []byte("f")) {
				return nil
			}
			return errStandby
		case 'S', 'K', 'N', 'T', 'C', 'v':
		default:
			return errNotPostgres
		}
	}
	return errNotPostgres
}

// refused classifies an error by its SQLSTATE class (appendix A of the manual). These fail the
// check: insufficient resources, operator intervention (including startup and shutdown), system
// error and internal error.
func (p postgres) refused(code string, text []byte) error {
	switch {
	case len(code) == 5 && (code[:2] == "53" || code[:2] == "57" || code[:2] == "58" || code[:2] == "XX"):
		return failed("PostgreSQL error %s: %s", quote([]byte(code)), quote(text))
	case p.primary:
		return mismatch("the user pen can not ask whether it is the primary: %s: let it log in to the database postgres without a password (CREATE ROLE pen LOGIN; trust in pg_hba.conf)", quote(text))
	}
	return nil
}

// postgresError takes the code and the text out of an error: fields of a letter and a text.
func postgresError(message []byte) (code string, text []byte) {
	for field := range bytes.SplitSeq(message, []byte{0}) {
		if len(field) == 0 {
			continue
		}
		switch field[0] {
		case 'C':
			code = string(field[1:])
		case 'M':
			text = field[1:]
		}
	}
	return code, text
}

var errNotPostgres = errors.New("not PostgreSQL")

func readPostgres(r *bufio.Reader) (kind byte, message []byte, err error) {
	var head [5]byte
	if _, err = io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length < 4 || length > maxPostgres {
		return 0, nil, errNotPostgres
	}
	message = make([]byte, length-4)
	_, err = io.ReadFull(r, message)
	return head[0], message, err
}

// writePostgres writes a message. The first one has no kind.
func writePostgres(w io.Writer, kind byte, message string) {
	b := make([]byte, 0, 5+len(message))
	if kind != 0 {
		b = append(b, kind)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(4+len(message)))
	_, _ = w.Write(append(b, message...))
}
