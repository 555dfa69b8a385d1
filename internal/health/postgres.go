package health

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// postgres logs in to a database, over TLS if the server offers it. Without a password,
// a request for one or an unknown user passes too. The primary check needs a successful login for
// its query.
type postgres struct {
	primary bool
	noTLS   bool
}

// The messages, see "Message Formats" in the manual.
const (
	postgresSSLRequest = "\x04\xd2\x16\x2f"
	postgresQuery      = "SELECT pg_is_in_recovery()\x00"
	maxPostgres        = 64 << 10
	maxPostgresSays    = 200 // messages until the answer
)

func postgresStart(l Login) string {
	return "\x00\x03\x00\x00" + "user\x00" + l.user() + "\x00database\x00" + cmp.Or(l.Database, "postgres") + "\x00application_name\x00pen\x00\x00"
}

func (p postgres) talk(ctx context.Context, c *conn, s *Server) error {
	err := p.login(ctx, c, s)
	if errors.Is(err, errNotPostgres) {
		return c.notProtocol("PostgreSQL")
	}
	return err
}

// login negotiates TLS as libpq does by default: if the handshake fails, or pg_hba.conf has no line
// for a connection with TLS, it tries again without.
func (p postgres) login(ctx context.Context, c *conn, s *Server) error {
	session := postgresSession{postgres: p, auth: postgresAuth{Login: s.Login}, conn: c, w: c, r: bufio.NewReader(c)}
	if !p.noTLS && !s.Secure {
		writePostgres(c, 0, postgresSSLRequest)
		answer, err := session.r.Peek(1)
		switch alone := session.r.Buffered() == 1; {
		case err != nil:
			return err
		case answer[0] == 'N':
			_, _ = session.r.Discard(1)
		case answer[0] == 'S' && alone:
			t := tls.Client(lentConn{c, c}, lenientTLS(s))
			if err := t.HandshakeContext(context.WithoutCancel(ctx)); errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			} else if err != nil {
				return p.withoutTLS()
			}
			defer func() { _ = t.Close() }()
			session.w, session.r, session.overTLS = t, bufio.NewReader(t), true
		case answer[0] != 'E': // which it sends if it cannot start a process
			return errNotPostgres
		}
	}
	writePostgres(session.w, 0, postgresStart(s.Login))
	return session.follow()
}

func (p postgres) withoutTLS() error { return tryAgain{postgres{primary: p.primary, noTLS: true}} }

// postgresSession is a conversation from the startup message on.
type postgresSession struct {
	postgres
	auth    postgresAuth
	conn    *conn
	w       io.Writer
	r       *bufio.Reader
	overTLS bool
}

// follow reads what the server says until the question is answered. It sends Terminate only after
// a login: the server logs any other message than a password when it has asked for one, but not a
// client that just leaves.
func (s *postgresSession) follow() error {
	asked, verdict := false, errNotPostgres
	for range maxPostgresSays {
		kind, message, err := readPostgres(s.r)
		if err != nil {
			return err
		}
		switch kind {
		case 'E':
			return s.refused(postgresError(message))
		case 'R':
			if len(message) < 4 {
				return errNotPostgres
			}
			method := binary.BigEndian.Uint32(message)
			if method != postgresAuthOK && s.auth.Password == "" {
				return s.refused("28P01", []byte("it asks for a password"))
			}
			if err := s.authenticate(method, message[4:]); err != nil {
				return err
			}
		case 'Z':
			if s.primary && !asked {
				asked = true
				writePostgres(s.w, 'Q', postgresQuery)
				continue
			}
			writePostgres(s.w, 'X', "")
			if s.primary {
				return verdict
			}
			return nil
		case 'D':
			if verdict = errStandby; bytes.HasSuffix(message, []byte("f")) {
				verdict = nil
			}
		case 'S', 'K', 'N', 'T', 'C', 'v':
		default:
			return errNotPostgres
		}
	}
	return errNotPostgres
}

func (s *postgresSession) authenticate(method uint32, data []byte) error {
	if method == postgresAuthOK {
		return nil
	}
	s.conn.sentPassword = s.conn.sentPassword || method == postgresCleartext
	answer, err := s.auth.answer(method, data)
	if err == nil && answer != "" {
		writePostgres(s.w, 'p', answer)
	}
	return err
}

// refused classifies an error by its SQLSTATE class (appendix A of the manual). These always fail
// the check: insufficient resources, operator intervention (including startup and shutdown), system
// error and internal error.
func (s *postgresSession) refused(code string, text []byte) error {
	switch {
	case len(code) == 5 && hasPrefix(code, "53", "57", "58", "XX"):
		return failed("PostgreSQL error %s: %s", s.auth.quote(code), s.auth.quote(string(text)))
	case s.overTLS && code == "28000" && bytes.Contains(text, []byte("pg_hba.conf")) && (s.primary || s.auth.Password != ""):
		return s.withoutTLS()
	case s.primary || s.auth.Password != "":
		login := s.auth.Login
		if code == "3D000" || bytes.HasPrefix(text, []byte("no such database")) { // PgBouncer has no code for it
			login.Hint = cmp.Or(login.Hint, "see health_database")
		}
		return login.refused(string(text))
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
