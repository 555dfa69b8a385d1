//go:build linux

package clusters

import (
	"fmt"
	"net/netip"
	"sync"
	"time"
)

// record is what happened at a site, as seen from outside the programs.
type record struct {
	began    time.Time
	users    []*user
	faults   []fault // with their actual times; a server on a node has one of its own
	moves    []move
	stalls   []span    // of the machine that runs the test
	arrivals []arrival // in their order
	reports  []report
	log      string // for the reader; it is not judged
}

// arrival is a writer's request at a server.
type arrival struct {
	at           time.Duration
	server       string
	user, number int
}

// report is the reply to a command that is meant to leave a server without connections.
type report struct {
	at             time.Duration
	port           uint16
	server         string
	command, reply string
	failed         bool
}

// move is a node's first announcement of the address after another's.
type move struct {
	at   time.Duration
	node string
}

type user struct {
	index, group int
	addr         netip.Addr
	connections  []connection // one for each script, and a writer's later ones
	first        sync.Once    // its first request
	written      int          // a writer's last number

	mu      sync.Mutex // guards the rest during the play
	cookie  string
	answers []answer
}

type connection struct {
	span
	opened time.Duration
	asked  time.Duration // its last request
	server string        // of its last response; empty: it has had none
	err    error
	waits  []waiting
}

// waiting lasts from a request, or a connect, to its response or error.
type waiting struct {
	span
	due    time.Duration // when the server was to answer; zero after an error
	server string        // of the connection's previous response
}

// answer lasts from a request to its response.
type answer struct {
	span
	server string
}

func (r *record) String() string {
	text := "began at " + r.began.UTC().Format("15:04:05.000")
	for _, f := range r.faults {
		text += fmt.Sprintf("; fault from %.2f to %.2f", f.from.Seconds(), f.to.Seconds())
	}
	for _, m := range r.moves {
		text += fmt.Sprintf("; %s holds at %.2f", m.node, m.at.Seconds())
	}
	for _, s := range r.stalls {
		text += fmt.Sprintf("; stall from %.2f to %.2f", s.from.Seconds(), s.to.Seconds())
	}
	for _, c := range r.reports {
		text += fmt.Sprintf("; %s at %.2f: %q", c.command, c.at.Seconds(), c.reply)
	}
	return text
}
