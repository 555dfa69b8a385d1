package health

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
)

// mysql logs in as the user pen without a password, asks for a 1 if it may, and says
// goodbye. Who leaves before the login counts as a client with a broken network, and after
// some of these the server blocks the address (max_connect_errors): that is the address of
// all clients. A refused login does not count so, and shows that the server is there.
type mysql struct{}

// What a client of version 4.1 and later says, see "Protocol::HandshakeResponse41".
const (
	mysqlCapabilities = 0x1 | 0x200 | 0x8000 | 0x80000 // long password, 4.1, secure connection, plugin of the login
	mysqlLogin        = "pen\x00" + "\x00" + "mysql_native_password\x00"
	mysqlQuit         = "\x01"
	mysqlQuery        = "\x03SELECT 1"
	maxMySQL          = 64 << 10
	mysqlTurns        = 4 // of a login
)

func (mysql) talk(_ context.Context, c *conn, _ *Server) error {
	err := loginMySQL(c, bufio.NewReader(c))
	if errors.Is(err, errNotMySQL) {
		return c.notProtocol("MySQL")
	}
	return err
}

func loginMySQL(c *conn, r *bufio.Reader) error {
	number, greeting, err := readMySQL(r)
	switch {
	case err != nil:
		return err
	case greeting[0] != 10 && greeting[0] != 0xff:
		return errNotMySQL
	case greeting[0] == 0xff:
		return mysqlRefusal(greeting)
	}
	login := binary.LittleEndian.AppendUint32(nil, mysqlCapabilities)
	login = binary.LittleEndian.AppendUint32(login, maxMySQL)
	login = append(append(login, 33), make([]byte, 23)...) // utf8; reserved
	answer := append(login, mysqlLogin...)
	for range mysqlTurns {
		writeMySQL(c, number+1, answer)
		if number, answer, err = readMySQL(r); err != nil {
			return err
		}
		switch answer[0] {
		case 0x00:
			return mysqlWorks(c, r)
		case 0xff:
			if code, _ := mysqlError(answer); isAuthError(code) {
				return nil
			}
			return mysqlRefusal(answer)
		}
		answer = nil // another way to log in is asked for: also there is no password
	}
	return nil
}

// mysqlWorks asks for something: a node of a Galera cluster that is out of step lets clients
// log in and refuses this.
func mysqlWorks(c *conn, r *bufio.Reader) error {
	writeMySQL(c, 0, []byte(mysqlQuery))
	_, answer, err := readMySQL(r)
	if err != nil {
		return err
	}
	writeMySQL(c, 0, []byte(mysqlQuit))
	if answer[0] == 0xff {
		return mysqlRefusal(answer)
	}
	return nil
}

// isAuthError reports whether an error is about the one who logs in: a password, a right,
// TLS, a locked or expired account.
func isAuthError(code int) bool {
	switch code {
	case 1044, 1045, 1251, 1698, 1820, 1862, 3118, 3159, 4151:
		return true
	}
	return false
}

func mysqlRefusal(packet []byte) error {
	code, text := mysqlError(packet)
	return failed("MySQL error %d: %s", code, quote(text))
}

// mysqlError takes an error packet apart: 0xff, the number, and the text, perhaps after '#' and
// five characters for programs.
func mysqlError(packet []byte) (code int, text []byte) {
	if len(packet) < 3 {
		return 0, nil
	}
	text = packet[3:]
	if len(text) >= 6 && text[0] == '#' {
		text = text[6:]
	}
	return int(binary.LittleEndian.Uint16(packet[1:])), text
}

var errNotMySQL = errors.New("not MySQL")

// readMySQL reads a packet, which is not empty.
func readMySQL(r *bufio.Reader) (number byte, packet []byte, err error) {
	var head [4]byte
	if _, err = io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := int(head[0]) | int(head[1])<<8 | int(head[2])<<16
	if length == 0 || length > maxMySQL {
		return 0, nil, errNotMySQL
	}
	packet = make([]byte, length)
	_, err = io.ReadFull(r, packet)
	return head[3], packet, err
}

func writeMySQL(w io.Writer, number byte, packet []byte) {
	n := len(packet)
	_, _ = w.Write(append([]byte{byte(n), byte(n >> 8), byte(n >> 16), number}, bytes.Clone(packet)...))
}
