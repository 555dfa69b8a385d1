package proxy

import "time"

// responseTimer enforces response_timeout. It runs while pen waits for the server alone: the request
// is complete, or a write of it blocks. The connection's xmu guards it.
type responseTimer struct {
	timer *time.Timer
	due   time.Time // zero: it is stopped
}

// writeRequest writes a part of a request to the server. body says that the Exchange has not seen
// it, see RequestBodyLeft.
func (h *httpConn) writeRequest(data []byte, body bool) error {
	h.xmu.Lock()
	timed := h.timeResponse(true)
	h.xmu.Unlock()
	if _, err := writeTo(h.conns[serverSide], data); err != nil {
		return writeError{err}
	}
	if body || timed {
		h.xmu.Lock()
		defer h.xmu.Unlock()
		if body {
			h.RequestBodyPassed(int64(len(data)))
		}
		h.timeResponse(!h.InRequest())
	}
	return nil
}

// timeResponse starts the timer anew if a response is due and waits is set, or else stops it. It
// reports whether the timer runs. The caller holds xmu.
func (h *httpConn) timeResponse(waits bool) bool {
	t, timeout := &h.responseTimer, h.ResponseTimeout()
	if timeout == 0 || !waits {
		if !t.due.IsZero() {
			t.due = time.Time{}
			t.timer.Stop()
		}
		return false
	}
	if t.due = time.Now().Add(timeout); t.timer == nil {
		t.timer = time.AfterFunc(timeout, h.onResponseTimer)
	} else {
		t.timer.Reset(timeout)
	}
	return true
}

func (h *httpConn) onResponseTimer() {
	h.xmu.Lock()
	defer h.xmu.Unlock()
	switch due := h.responseTimer.due; {
	case due.IsZero() || time.Now().Before(due) || h.ResponseTimeout() == 0:
	case h.writing: // the client is slow, and the response may be there already
		h.timeResponse(true)
	default:
		h.leave(ResponseTimeout)
	}
}

// answerLate answers a request whose relay has ended by response_timeout.
func (h *httpConn) answerLate() {
	if h.InRequest() || h.unsent {
		resetConn(h.conns[serverSide]) // its request is truncated
	}
	if h.dropServer(); h.stream != nil {
		h.stream.locked(h.stream.Discard)
	}
	h.sendLastResponse(ownResponse{gatewayTimeout, h.frontend, ResponseTimeout, nil}, h.Request())
}
