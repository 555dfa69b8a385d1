package http2

// ring is a queue of bytes. Unlike a bytes.Buffer, which may grow to four times its content, it
// stays within the window of its stream.
type ring struct {
	buf         []byte
	start, used int
}

// write appends b. The ring grows beyond limit only as far as its content needs.
func (r *ring) write(b []byte, limit int) {
	if len(b) == 0 {
		return
	}
	if need := r.used + len(b); need > len(r.buf) {
		grown := make([]byte, max(need, min(2*len(r.buf), limit)))
		used := r.read(grown)
		*r = ring{buf: grown, used: used}
	}
	n := copy(r.buf[(r.start+r.used)%len(r.buf):], b)
	copy(r.buf, b[n:])
	r.used += len(b)
}

// read moves the oldest bytes to b, and returns how many.
func (r *ring) read(b []byte) int {
	if b = b[:min(len(b), r.used)]; len(b) == 0 {
		return 0
	}
	n := copy(b, r.buf[r.start:])
	copy(b[n:], r.buf)
	r.start, r.used = (r.start+len(b))%len(r.buf), r.used-len(b)
	return len(b)
}
