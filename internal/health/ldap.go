package health

import (
	"bufio"
	"context"
	"errors"
	"io"
)

// ldap makes an anonymous bind (RFC 4511). A server that refuses anonymous binds passes too.
type ldap struct{}

// The messages in BER: message 1, a bind of version 3 without name and password; message 2, unbind.
const (
	ldapBind   = "\x30\x0c\x02\x01\x01\x60\x07\x02\x01\x03\x04\x00\x80\x00"
	ldapUnbind = "\x30\x05\x02\x01\x02\x42\x00"
)

func (ldap) talk(_ context.Context, c *conn, _ *Server) error {
	io.WriteString(c, ldapBind)
	code, text, err := readBindResponse(bufio.NewReader(c))
	if errors.Is(err, errNotLDAP) {
		return c.notProtocol("LDAP")
	}
	if err != nil {
		return err
	}
	io.WriteString(c, ldapUnbind)
	_, _ = io.Copy(io.Discard, c) // the server closes now; slapd logs a client that does so first
	switch code {
	case 0, 7, 8, 13, 48, 49, 50, 53: // success, or errors about the client's identity and rights
		return nil
	}
	name := map[int]string{51: " (busy)", 52: " (unavailable)"}[code]
	return failed("LDAP result %d%s %s", code, name, quote(text))
}

var errNotLDAP = errors.New("not LDAP")

// maxLDAP bounds a message; a bind response is short.
const maxLDAP = 16 << 10

// readBindResponse reads a message with the result of a bind, and the server's text in it.
func readBindResponse(r *bufio.Reader) (code int, text []byte, err error) {
	tag, message, err := readBER(r)
	if err != nil || tag != 0x30 {
		return 0, nil, errors.Join(err, wrongTag(tag, 0x30))
	}
	id, rest, ok1 := cutBER(message, 0x02)
	response, _, ok2 := cutBER(rest, 0x61)
	if !ok2 { // a notice that the connection ends has the same form
		response, _, ok2 = cutBER(rest, 0x78)
	}
	result, rest, ok3 := cutBER(response, 0x0a)
	_, rest, ok4 := cutBER(rest, 0x04) // the name that matched
	text, _, ok5 := cutBER(rest, 0x04)
	if !ok1 || !ok2 || !ok3 || !ok4 || !ok5 || len(id) == 0 || len(result) != 1 {
		return 0, nil, errNotLDAP
	}
	return int(result[0]), text, nil
}

func wrongTag(got, want byte) error {
	if got != want {
		return errNotLDAP
	}
	return nil
}

// readBER reads one element.
func readBER(r *bufio.Reader) (tag byte, content []byte, err error) {
	if tag, err = r.ReadByte(); err != nil {
		return 0, nil, err
	}
	first, err := r.ReadByte()
	if err != nil {
		return 0, nil, err
	}
	length := int(first)
	if first >= 0x80 {
		length = 0
		for range first & 0x7f {
			b, err := r.ReadByte()
			if err != nil {
				return 0, nil, err
			}
			if length = length<<8 | int(b); length > maxLDAP {
				return 0, nil, errNotLDAP
			}
		}
	}
	content = make([]byte, length)
	_, err = io.ReadFull(r, content)
	return tag, content, err
}

// cutBER takes the first element, which must have that tag, off b.
func cutBER(b []byte, tag byte) (content, rest []byte, ok bool) {
	if len(b) < 2 || b[0] != tag {
		return nil, nil, false
	}
	length, b := int(b[1]), b[2:]
	if length >= 0x80 {
		n := length & 0x7f
		if n > len(b) {
			return nil, nil, false
		}
		length = 0
		for _, c := range b[:n] {
			if length = length<<8 | int(c); length > maxLDAP {
				return nil, nil, false
			}
		}
		b = b[n:]
	}
	if length > len(b) {
		return nil, nil, false
	}
	return b[:length], b[length:], true
}
