package proxy

import (
	"bytes"
	"errors"
	"net/netip"
	"sync"
	"time"

	"pen/proxy/internal/clienthello"
)

// crypto/tls itself refuses a server name with a final dot, in tlsHandshake. This file only finds
// out that this was the cause, and logs it.

// errFinalDot replaces an error of crypto/tls that says only that a message cannot be decoded.
var errFinalDot = errors.New("the server name has a final dot, which RFC 6066 forbids")

// helloCopy has the first bytes of a client, to be parsed only if its handshake fails.
type helloCopy struct {
	data [4 << 10]byte // twice a hello with post-quantum keys
	size int
}

var helloCopies = sync.Pool{New: func() any { return new(helloCopy) }}

// add keeps as much of b as fits. A nil helloCopy keeps nothing.
func (h *helloCopy) add(b []byte) {
	if h != nil {
		h.size += copy(h.data[h.size:], b)
	}
}

func (h *helloCopy) release() {
	h.size = 0
	helloCopies.Put(h)
}

// hasFinalDot reports whether the client has asked for a name that ends in a dot.
func (h *helloCopy) hasFinalDot() bool {
	name, _ := clienthello.ServerName(h.data[:h.size])
	return bytes.HasSuffix(name, []byte("."))
}

// logFinalDot warns even where other clients are served, unlike logHint: the dot is a habit of
// single clients.
func (f *frontend) logFinalDot(client netip.Addr) {
	if f.finalDotLog.Allow(time.Now(), hintLogEvery) {
		f.log.Warn("handshake refused for a server name with a final dot: have the client drop the dot, or let TLS pass unopened by route",
			"service", f.name, "client", client)
	}
}
