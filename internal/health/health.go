// Package health checks servers. A Check is parsed from the configuration and says what to send and
// expect; Check.Run performs it once; a Monitor repeats it for many servers and reports when one goes
// down or up.
//
// The package knows nothing of the rest of the program: the caller supplies the way to connect.
// Whatever a server sends is bounded in size and time, and quoted in messages.
package health

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"pen/internal/host/program"
)

// A Check is a parsed health check. It is immutable.
type Check struct {
	words []string
	talk  talker // nil: no connection is made
	file  string // the program of an exec check; empty: none
}

// talker is the conversation of one kind of check, over a connection that ends with ctx. Its
// error is explained by Run.
type talker interface {
	talk(ctx context.Context, c *conn, s *Server) error
}

// Server is the target of a check.
type Server struct {
	// Dial connects to it; network is "tcp" or "udp". An error that says nothing about the
	// server wraps ErrUnable.
	Dial func(ctx context.Context, network string) (net.Conn, error)
	// Open starts a non-blocking TCP connect, for the polled checks (polled_linux.go). eager says
	// that the check sends first. If Open is nil or returns nil, nil, Dial is used.
	Open func(eager bool) (*Socket, error)
	// Address is the server's HOST:PORT. It is also the name for HTTP if Host is empty.
	Address string
	// Host is the server's name for HTTP and TLS. The certificate must be valid for this name.
	Host string
	// Headers are added to the request of an HTTP check, and replace its User-Agent or Accept. The
	// caller has validated them.
	Headers []Header
	// Name is the host name by which the server was configured, if any. Checks over TLS send it if Host
	// is empty.
	Name string
	// Login is for the checks that log in.
	Login Login
	// Secure says that Dial makes the TLS handshake and verifies the certificate.
	Secure bool
	// PortForChecks says that the port in Address is only for checks, and clients use another. Clients
	// never see the certificate of this port, so its dates fail no check.
	PortForChecks bool
	// SawCertificate, if not nil, is called after each TLS handshake. With Secure it gets the zero
	// value, because a resumed session shows the certificate of its first handshake.
	SawCertificate func(Validity)
	// UDP says that the server's service carries datagrams.
	UDP bool
	// Args and Env are the arguments and environment of a check program.
	Args, Env []string
	// Runner, if not nil, runs the program in place of this process.
	Runner program.Runner
}

// tlsName is the name that a handshake asks for; empty: none.
func (s *Server) tlsName() string { return cmp.Or(s.Host, strings.TrimSuffix(s.Name, ".")) }

// Socket is a non-blocking socket whose connect is in progress.
type Socket struct {
	FD    int
	First []byte // sent before anything else
	Close func()
	// Tried, if set, receives the result of the connect when the check is over.
	Tried func(error)
}

// Errors that callers tell apart from an ordinary failed check.
var (
	// ErrUnable is why a check could not be made. It says nothing about the server.
	ErrUnable = errors.New("not checked")
	// ErrMismatch is wrapped by the error of a check that this server can never pass, even when
	// healthy.
	ErrMismatch = errors.New("the check does not fit the server")
)

// Run checks the server once and returns nil if it passes. Otherwise the error says what came
// instead of the expected answer. If ctx is cancelled the error is ErrUnable.
func (c *Check) Run(ctx context.Context, s *Server) error {
	waiting, err := c.run(ctx, s)
	if waiting != nil {
		waiting.Close()
	}
	return err
}

// run is Run, but leaves the connection of an unanswered login to the caller.
func (c *Check) run(ctx context.Context, s *Server) (waiting net.Conn, err error) {
	began := time.Now()
	var answers *conn
	switch {
	case c.file != "":
		err = runProgram(ctx, c.file, s)
	case c.talk != nil:
		answers, err = c.converse(ctx, s, c.talk)
		if again, ok := errors.AsType[tryAgain](err); ok {
			answers, err = c.converse(ctx, s, again.talker)
		}
	}
	if errors.Is(err, errLoginUnanswered) {
		waiting = answers.Conn
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return waiting, ErrUnable
	}
	return waiting, explain(err, answers, timeSpent(ctx, began))
}

// converse has a conversation on a new connection, and closes that unless a login is unanswered.
func (c *Check) converse(ctx context.Context, s *Server, t talker) (*conn, error) {
	answers, err := dial(ctx, s, c.Network(s.UDP))
	if err != nil {
		return nil, err
	}
	err = t.talk(ctx, answers, s)
	answers.stop()
	if !errors.Is(err, errLoginUnanswered) {
		answers.Conn.Close()
	}
	return answers, err
}

// tryAgain is the error with which a talker asks for the check to be repeated once, on a new connection
// and by the embedded talker. The PostgreSQL check does so to fall back from TLS to plain text.
type tryAgain struct{ talker }

func (tryAgain) Error() string { return "try again" }

// Network returns the network of the check, "udp" or "tcp". datagrams says that the service uses
// UDP.
func (c *Check) Network(datagrams bool) string {
	switch c.talk.(type) {
	case datagram:
		return "udp"
	case dns:
		if datagrams {
			return "udp"
		}
	}
	return "tcp"
}

// None reports whether nothing is asked.
func (c *Check) None() bool { return c.talk == nil && c.file == "" }

// Program is the file that the check runs, if it does.
func (c *Check) Program() string { return c.file }

// LogsIn reports whether the check can use a user name and a password.
func (c *Check) LogsIn() bool {
	switch c.talk.(type) {
	case mysql, postgres, redis:
		return true
	}
	return false
}

// String is the check in words, which Parse takes.
func (c *Check) String() string { return strings.Join(c.words, " ") }

// Summary names the check for a status page. It leaves out queries and texts, which may be secret.
func (c *Check) Summary() string {
	if request, ok := c.talk.(httpRequest); ok {
		path, _, _ := strings.Cut(request.path, "?")
		return c.words[0] + " " + path
	}
	if c.ChecksRole() {
		return c.String()
	}
	return c.words[0]
}

// NeedsAnswer reports whether a pass shows that the server's program responds over TCP. Its kernel
// alone passes a connect, and what a program checks is not known.
func (c *Check) NeedsAnswer() bool {
	_, onlyConnects := c.talk.(tcp)
	return c.talk != nil && !onlyConnects && c.Network(false) == "tcp"
}
