package health

import (
	"bytes"
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"net"

	mysqldriver "github.com/go-sql-driver/mysql"
)

// loginMySQLWithPassword continues after the greeting, which has been read. The driver knows the
// authentication methods of MySQL and MariaDB. It does not make the check without a password: it
// would leave in the middle of a login whose method it lacks, and MariaDB picks any method for a
// user that does not exist.
func loginMySQLWithPassword(ctx context.Context, c *conn, rest io.Reader, s *Server, greeting []byte) (err error) {
	defer func() {
		if recover() != nil { // the driver trusts the lengths in some packets
			err = errNotMySQL
		}
	}()
	var past bytes.Buffer
	writeMySQL(&past, 0, greeting)
	config := mysqldriver.NewConfig()
	config.User, config.Passwd, config.Logger = s.Login.user(), string(s.Login.Password), &mysqldriver.NopLogger{}
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		return lentConn{c, io.MultiReader(&past, rest)}, nil
	}
	if !s.Secure {
		config.TLS = lenientTLS(s)
		config.AllowFallbackToPlaintext = true
	}
	connector, err := mysqldriver.NewConnector(config)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx) // c ends with it
	session, err := connector.Connect(ctx)
	if refusal, ok := errors.AsType[*mysqldriver.MySQLError](err); ok {
		if isAuthError(int(refusal.Number)) {
			return s.Login.refused(refusal.Message)
		}
		return failed("MySQL error %d: %s", refusal.Number, s.Login.quote(refusal.Message))
	}
	switch {
	case err != nil && c.end != nil:
		return mysqlLoginError(c.end)
	case err != nil:
		return &failure{s.Login.refused(err.Error()).Error(), errors.Join(ErrMismatch, errLoginAbandoned)}
	}
	defer session.Close() //nolint:errcheck // the verdict is in
	_, err = session.(driver.ExecerContext).ExecContext(ctx, mysqlQuery(greeting), nil)
	if refusal, ok := errors.AsType[*mysqldriver.MySQLError](err); ok {
		return failed("MySQL error %d: %s", refusal.Number, s.Login.quote(refusal.Message))
	}
	if err != nil {
		return errNotMySQL
	}
	return nil
}

// lentConn is a connection that its borrower cannot close.
type lentConn struct {
	net.Conn
	in io.Reader
}

func (c lentConn) Read(b []byte) (int, error) { return c.in.Read(b) }

func (lentConn) Close() error { return nil }
