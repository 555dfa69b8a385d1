// Package txtrecord adds and removes single values of TXT records, and asks a zone's name servers for
// them. It leaves the other values of a record alone, and remembers nothing. All names are fully
// qualified, with a final dot.
package txtrecord

import (
	"context"
	"net"
	"time"

	"github.com/miekg/dns"
)

// A Dialer connects like net.Dialer.DialContext.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// exchange sends one message. If only the signature is wrong, it returns the response with the error.
func (dial Dialer) exchange(ctx context.Context, c *dns.Client, address string, m *dns.Msg) (*dns.Msg, error) {
	dialing, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	conn, err := dial(dialing, c.Net, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })() // the library heeds only deadlines
	response, _, err := c.ExchangeWithConn(m, &dns.Conn{Conn: conn})
	return response, err
}

// Bounds of one step.
const (
	queryTimeout  = 3 * time.Second
	updateTimeout = 15 * time.Second
	hookTimeout   = 2 * time.Minute
)

// recordsAt returns the records of one type that a section of a message has for a name.
func recordsAt[T dns.RR](section []dns.RR, name string) (all []T) {
	for _, rr := range section {
		if r, ok := rr.(T); ok && dns.CanonicalName(rr.Header().Name) == name {
			all = append(all, r)
		}
	}
	return all
}

// question returns a query for what a server knows itself.
func question(name string, kind uint16) *dns.Msg {
	m := new(dns.Msg).SetQuestion(name, kind)
	m.RecursionDesired = false
	return m
}

// isAnswer reports whether a response is neither a refusal nor a failure.
func isAnswer(m *dns.Msg) bool { return m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError }
