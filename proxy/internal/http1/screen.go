package http1

import "bytes"

// screen holds back the first bytes from a server connection that was taken from the pool. Unless they
// begin a status line, they are left over from an earlier response.
type screen struct {
	held   [len("HTTP/1.1 200\r\n")]byte // the server's first bytes, enough to recognize a status line
	size   uint8
	active bool
	failed bool
}

// Inherit notes that the server's connection has carried earlier requests, possibly of other clients.
func (x *Exchange) Inherit() {
	x.screen = screen{active: true}
	x.responses.served = true
}

// Screen is called with the server's bytes, and returns the bytes to pass to PassResponses or
// EditResponses. After Inherit it returns nothing until the server's bytes are known to begin with a
// status line.
func (x *Exchange) Screen(b []byte) []byte {
	s := &x.screen
	if !s.active {
		return b
	}
	before := int(s.size)
	s.size += uint8(copy(s.held[before:], b))
	line, _, whole := bytes.Cut(s.held[:s.size], []byte("\n"))
	if !whole && int(s.size) < len(s.held) {
		return nil
	}
	s.failed = statusOf(bytes.TrimSuffix(line, []byte("\r"))) == 0
	if s.failed {
		return nil
	}
	s.active = false
	if before == 0 {
		return b
	}
	return append(s.held[:before:before], b...)
}

// SentLeftovers reports whether, after Inherit, the server's bytes have begun with something other than
// a status line. The caller must then close the server's connection.
func (x *Exchange) SentLeftovers() bool { return x.screen.failed }

// ForgetServer undoes Inherit, so that an unanswered request can be sent on another connection.
func (x *Exchange) ForgetServer() {
	x.screen = screen{}
	x.responses.served = false
}
