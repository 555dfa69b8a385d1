package proxy

import "slices"

const (
	// bulkShare is how many bytes a loop relays for all bulk transfers together before it looks for new
	// events. Small messages wait for that long.
	bulkShare = 192 << 10

	// turnBudget is the most bytes that one direction of a connection relays at a stretch, however large
	// the budget of the turn is.
	turnBudget = 512 << 10

	// roundBudget is how many bytes the stretches of all waiting transfers may add up to. A response that
	// is a little larger than a buffer waits for one such round.
	roundBudget = 8 * turnBudget

	// stepsPerBuffer is how many events and reads of small messages take about as long as one buffer of a
	// bulk transfer.
	stepsPerBuffer = 16
)

// fairness keeps a loop's turns short, however many bulk transfers it has. Each turn has one budget. It
// goes to the transfers that wait in line, or to the turn's events if none waits.
//
// A connection that is queued is relayed from its line, and at its events only if it hasReadAhead. So
// whoever sets conn.queued must add an entry, and whoever makes that entry useless must clear
// conn.queued.
type fairness struct {
	left  int // bytes that remain of the turn's budget
	steps int // events and reads of this turn

	ready     []connRef // connections that continue in this turn or the next, see queueTurn
	transfers []connRef // bulk transfers that wait for a budget, see queueTransfer
	due       int       // how many of the transfers were waiting when this turn began
	stretch   int       // bytes that the first transfer in line has moved since it got there
}

func (f *fairness) beginTurn(events int) {
	f.steps = events
	f.due = len(f.transfers)
	f.left = bulkShare
	if f.due > 0 {
		f.left = 0
	}
}

func (f *fairness) noteRead(n int) {
	f.left -= n
	f.steps++
}

func (f *fairness) isUsedUp() bool { return f.left <= 0 }

// isStretchOver reports whether the first transfer in line has to let the next one go on.
func (f *fairness) isStretchOver() bool {
	return f.stretch >= turnBudget || f.stretch*f.due >= roundBudget
}

// hasWaiting reports whether a connection waits for a turn that no event will announce.
func (f *fairness) hasWaiting() bool { return len(f.ready) > 0 || len(f.transfers) > 0 }

// budget returns how many bytes each direction of a connection may relay now. It is at least one buffer,
// so that a small message does not have to wait in line. A relay asks once for both directions, or the
// first would leave little to the second.
func (f *fairness) budget() int { return min(max(f.left, bufferSize), turnBudget) }

// queueTurn schedules a short step of c, which does not wait for the bulk transfers.
func (l *loop) queueTurn(c *conn) { c.joinLine(&l.fairness.ready) }

// queueTransfer schedules c to go on relaying after the other bulk transfers.
func (l *loop) queueTransfer(c *conn) { c.joinLine(&l.fairness.transfers) }

func (c *conn) joinLine(line *[]connRef) {
	if !c.queued {
		c.queued = true
		*line = append(*line, connRef{c.index, c.half[clientSide].gen})
	}
}

// relayOrQueue relays c after an event, unless it is a bulk transfer that has to wait for its turn.
func (l *loop) relayOrQueue(c *conn) {
	isBulk := c.half[clientSide].hasBacklog() || c.half[serverSide].hasBacklog()
	if (!c.queued && (!isBulk || !l.fairness.isUsedUp())) || l.hasReadAhead(c) {
		l.relay(c)
		return
	}
	// Data that has been read is written now. Otherwise the other streams of an HTTP/2 client could take
	// all room in its output before each turn of this one.
	for side := range c.half {
		if src := &c.half[side]; src.pending != nil {
			l.flush(c, src, &c.half[1-side])
		}
	}
	l.queueTransfer(c)
}

// hasReadAhead reports whether c is an HTTP/2 stream with a body in pen's memory. Its frames are read
// whether or not it is its turn, so a wait in line would fill the stream's whole window.
func (l *loop) hasReadAhead(c *conn) bool {
	if !c.half[clientSide].is(isStream) {
		return false
	}
	h := l.http.at(c.index)
	return h.stream.HasUnreadBody() || (h.server != nil && h.server.http2 != nil && h.server.http2.HasUnreadBody())
}

// budgetOf returns how many bytes each direction of the HTTP connection c may relay now.
func (l *loop) budgetOf(c *conn) int {
	if l.hasReadAhead(c) {
		return turnBudget
	}
	return l.fairness.budget()
}

// hasBacklog reports whether data from h waits for its reader, and more may follow at once.
func (h *half) hasBacklog() bool { return h.pending != nil && h.is(readable) }

// resumeReady continues the connections that queueTurn has scheduled so far.
func (l *loop) resumeReady() {
	f := &l.fairness
	due := len(f.ready)
	for i := range due {
		l.resume(f.ready[i])
	}
	f.ready = slices.Delete(f.ready, 0, due)
}

// resumeTransfers spends the turn's budget on the transfers that are first in line. That budget grows
// with the turn's other work, so that a crowd of small messages cannot starve them.
func (l *loop) resumeTransfers() {
	f := &l.fairness
	f.left = bulkShare + f.steps/stepsPerBuffer*bufferSize
	done := 0
	for ; done < f.due && !f.isUsedUp(); done++ {
		if l.resumeTransfer(f.transfers[done]) {
			break
		}
	}
	f.transfers = slices.Delete(f.transfers, 0, done)
}

// resumeTransfer continues the transfer that is first in line, and reports whether it stays there. It
// does if the turn has ended before its stretch: shorter stretches cost CPU time, since each change of
// the connection finds the caches cold.
func (l *loop) resumeTransfer(ref connRef) (staysFirst bool) {
	f := &l.fairness
	left, waiting := f.left, len(f.transfers)
	l.resume(ref)
	f.stretch += left - f.left
	last := len(f.transfers) - 1
	if rejoined := last >= waiting && f.transfers[last] == ref; rejoined && f.isUsedUp() && !f.isStretchOver() {
		f.transfers = f.transfers[:last]
		return true
	}
	f.stretch = 0
	return false
}

func (l *loop) resume(ref connRef) {
	if c := l.conns.at(ref.index); c.queued && c.half[clientSide].gen == ref.gen {
		c.queued = false
		l.relay(c)
		l.measureAfterReading()
	}
}
