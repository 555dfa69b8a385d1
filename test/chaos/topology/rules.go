//go:build linux

package topology

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// sweepTime is how long the standbys may take to learn of a connection that is not promoted.
const sweepTime = 5 * time.Second

// event is something after which every connection is tried.
type event struct {
	name     string
	step     int
	fault    fault // empty: none
	node     int   // that the fault strikes
	from, to int   // the holder before and after
	drains   bool  // the cluster said that a planned move keeps connections
	began    time.Time
}

// record is the life of a connection.
type record struct {
	stream
	step, node int // before which fault it was opened, and the holder then
	opened     time.Time
	denied     string // the cluster's reasons, if an ordinary connection stayed unprotected

	passed    int  // events after which it worked, with the opening
	survived  int  // failures of the holder that it was promised to outlast, and did
	moves     int  // the same for planned moves
	orphaned  bool // its draining node has lost the holder, and resets it within seconds
	stranded  bool // see isStranded
	last      event
	protected bool  // before the last event, as the cluster said
	err       error // what the client saw after it; nil: the connection was kept
}

// note takes the result of the last event.
func (c *record) note(err error) {
	if c.err = err; err != nil {
		return
	}
	c.passed++
	if e := c.last; e.fault.endsNode() && e.node == e.from && c.node != e.from && c.node != e.to {
		c.orphaned = !c.protected
	}
	switch {
	case c.last.from == c.last.to || !c.promised():
	case c.last.fault == transfer:
		c.moves++
	default:
		c.survived++
	}
}

// outcome is how a connection ends the run.
type outcome int

const (
	kept   outcome = iota
	reset          // or closed, or refused; a UDP flow has started anew
	silent         // the client has neither data nor an error
)

func (c *record) outcome() outcome {
	switch {
	case c.err == nil:
		return kept
	case os.IsTimeout(c.err):
		return silent
	}
	return reset
}

func (c *record) String() string {
	e := c.last
	return fmt.Sprintf("fault %d, %s at %s, holder pen%d to pen%d: %v; opened on pen%d before fault %d, protected %v: %v",
		e.step, e.name, e.began.UTC().Format("15:04:05.000"), e.from+1, e.to+1, c.stream, c.node+1, c.step, c.protected, c.err)
}

// ordinary reports whether nothing on the stream's own path could keep it from being protected.
func (s stream) ordinary() bool {
	return s.survive && s.client != tunnel && !s.client.onNode() && !s.server.onNode()
}

// promised reports whether the connection had to outlast its last event.
func (c *record) promised() bool {
	switch e := c.last; {
	case c.protected:
		return true
	case c.orphaned:
		return false
	case e.fault == transfer:
		return e.drains || e.from == e.to
	case e.fault.endsNode():
		return e.node != e.from && e.node != c.node
	}
	return true
}

// The exceptions, in the words of docs/reference/moves.md.
const (
	exceptSuccessor = "a client that runs on the successor itself"
	exceptOnNode    = "on a node that gains or loses the address"
	exceptUDP       = "UDP has no reset"
	exceptNoSurvive = "The service lacks `survive`"
	exceptYoung     = "not promoted, and less than 4 seconds old"
	exceptDraining  = "on a draining node that has failed or lost its holder"
)

// lossException returns why the manual allows the connection's last event to end it, if it does.
func (t Topology) lossException(c *record) string {
	if e := c.last; !c.protected && (c.stranded || c.client.onNode() && e.to == t.clientNode && e.from != e.to) {
		return exceptSuccessor
	}
	return ""
}

// isStranded reports whether a connection has stayed on a draining node while the address is on its
// client's. Its loss may then show only some seconds after the move.
func (t Topology) isStranded(c *record) bool {
	return c.last.to == t.clientNode && c.node != c.last.to && t.lossException(c) != ""
}

// silenceException returns why the manual allows that the client is not told of a loss, if it does.
func (t Topology) silenceException(c *record) string {
	e := c.last
	moves := e.from != e.to && (e.from == t.clientNode || e.to == t.clientNode)
	endsDrain := e.fault.endsNode() && c.node == t.clientNode
	switch {
	case c.client.onNode() && (moves || endsDrain || c.stranded):
		return exceptOnNode
	case !c.reader:
	case c.network == "udp":
		return exceptUDP
	case !e.fault.endsNode(), e.fault == stop && c.node == e.node:
	case c.node != e.from:
		return exceptDraining
	case c.node != e.node:
	case !c.survive:
		return exceptNoSurvive
	case e.began.Sub(c.opened) < sweepTime:
		return exceptYoung
	}
	return ""
}

// breach is a rule that a connection has broken, unless there is an exception.
type breach struct {
	rule      int
	exception string
}

// judge returns the breaches of a connection. control is the same one without the features.
func (t Topology) judge(c, control *record) (all []breach) {
	if errors.Is(c.err, errCorrupted) {
		return []breach{{rule: 1}}
	}
	loss := t.lossException(c)
	if c.err != nil && c.passed < control.passed {
		all = append(all, breach{1, loss})
	}
	if c.err != nil && c.promised() {
		all = append(all, breach{2, loss})
	}
	if c.denied != "" {
		all = append(all, breach{rule: 3})
	}
	if c.outcome() == silent {
		all = append(all, breach{4, t.silenceException(c)})
	}
	return all
}
