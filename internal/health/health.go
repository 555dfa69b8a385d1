// Package health asks servers whether they can serve. A Check says what is asked, in words of
// the configuration; Run asks it once; a Monitor asks it of many servers again and again, and
// tells who has changed.
//
// The package knows nothing of the rest of the program: who uses it says how a server is
// connected to. Whatever a server sends is bounded in size and time, and quoted in messages.
package health

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"
)

// A Check is what is asked of a server. It never changes.
type Check struct {
	words []string
	talk  talker // nil: the server is not asked
	file  string // of the program that is asked instead; empty: none
}

// talker is the conversation of one kind of check, over a connection that ends with ctx. Its
// error is explained by Run.
type talker interface {
	talk(ctx context.Context, c *conn, s *Server) error
}

// Server is what a check is made of.
type Server struct {
	// Dial connects to it; network is "tcp" or "udp". An error that says nothing about the
	// server wraps ErrUnable.
	Dial func(ctx context.Context, network string) (net.Conn, error)
	// Open begins to connect to it over TCP, for checks that one goroutine makes for many servers. eager
	// says that the check speaks first. nil, or no socket and no error: Dial has to do.
	Open func(eager bool) (*Socket, error)
	// Address is where it is, as HOST:PORT. It is the name for HTTP if Host is empty.
	Address string
	// Host is its name for HTTP and TLS. A certificate has to be for it.
	Host string
	// Secure says that Dial has made a handshake of TLS, and judged the certificate.
	Secure bool
	// UDP says that its service carries datagrams.
	UDP bool
	// Args and Env are what a program is run with.
	Args, Env []string
}

// Socket is a connection that the system is about to make. It does not block.
type Socket struct {
	FD    int
	First []byte // sent before anything else
	Close func()
	// Tried is told what has come of the connect, when the check is over; nil: nobody is.
	Tried func(error)
}

// Errors that callers tell apart from those of a server that is ill.
var (
	// ErrUnable is why a check could not be made. It says nothing about the server.
	ErrUnable = errors.New("not checked")
	// ErrMismatch is in the error of a check that this server can never pass, however well it is.
	ErrMismatch = errors.New("the check does not fit the server")
)

// Run asks the server once, until ctx ends, and returns nil if it is well. Else the error
// says what came instead of what was expected. After a cancellation it is an ErrUnable.
func (c *Check) Run(ctx context.Context, s *Server) error {
	began := time.Now()
	var err error
	var answers *conn
	switch {
	case c.file != "":
		err = runProgram(ctx, c.file, s)
	case c.talk != nil:
		if answers, err = dial(ctx, s, c.Network(s.UDP)); err == nil {
			err = c.talk.talk(ctx, answers, s)
			answers.stop()
			answers.Conn.Close()
		}
	}
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return ErrUnable
	}
	return explain(err, answers, allowed(ctx, began))
}

// Network is what servers of a service that carries datagrams, or streams, are connected to with:
// "udp" or "tcp".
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

// Exclusive reports whether a server that fails the check is not ill but the wrong one, which no
// client may meet: a standby of a database.
func (c *Check) Exclusive() bool {
	p, ok := c.talk.(postgres)
	return ok && p.primary
}

// String is the check in words, which Parse takes.
func (c *Check) String() string { return strings.Join(c.words, " ") }
