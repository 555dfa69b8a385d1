package records

import "errors"

var errNoReceiver = errors.New("it has no use for these records")

// incoming is the stream on which a peer sends its table.
type incoming struct {
	stream *stream
	done   chan struct{} // closed after the last call of the Receiver
}

// receive passes a peer's table to the Receiver until the stream ends.
func (x *Exchange) receive(from route, s *stream) {
	in := &incoming{s, make(chan struct{})}
	x.mu.Lock()
	r, previous := x.receivers[from.topic], x.incoming[from]
	x.incoming[from] = in
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.incoming[from] == in {
			delete(x.incoming, from)
		}
		close(in.done)
	}()
	if previous != nil { // the peer has given up on it
		previous.stream.close()
		<-previous.done
	}
	if r == nil {
		_ = s.writeReply(nil, errNoReceiver) // the stream ends either way
		return
	}
	began, closed := applyUpdates(from, s, r)
	if began {
		r.Ended(from.peer, closed)
	}
	if closed {
		_ = s.writeReply(nil, nil) // likewise
	}
}

// applyUpdates reports whether Replace was called, and whether the table was closed.
func applyUpdates(from route, s *stream, r Receiver) (began, closed bool) {
	var failure error
	for s.writeReply(nil, failure) == nil {
		u, err := readUpdate(s.r)
		switch {
		case err != nil:
			return began, false
		case u.kind == updateEnd:
			return began, true
		case u.kind == updateWhole:
			began, failure = true, r.Replace(from.peer, u.put)
		case !began || failure != nil:
			return began, false // changes to a table that this node does not have
		case len(u.put)+len(u.deleted) > 0:
			failure = r.Apply(from.peer, u.put, u.deleted)
		}
	}
	return began, false
}
