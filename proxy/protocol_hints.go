package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"pen/proxy/internal/proxyproto"
)

// expectedProtocol is something that a service can expect of its clients before their data.
type expectedProtocol uint8

const (
	expectsProxyHeader expectedProtocol = iota // a PROXY header
	expectsTLS
	expectsHTTP
	protocolCount // how many there are
)

// protocolHints is whether a service's clients speak what it expects. While none of them
// ever did, the configuration is more likely wrong than the client, and the log says
// what may be meant. Counters have each client, whatever it did.
type protocolHints struct {
	everValid atomic.Bool // somebody was understood
	log       logLimiter
}

// hintLogEvery is the time between two lines of the log with the same cause.
const hintLogEvery = time.Hour

// markValid notes that a client speaks it.
func (p *protocolHints) markValid() {
	if !p.everValid.Load() {
		p.everValid.Store(true)
	}
}

// logHint tells the log why a client was not understood, if that is known.
func (f *frontend) logHint(expected expectedProtocol, client netip.Addr, hint string) {
	p := &f.protocolHints[expected]
	if hint != "" && !p.everValid.Load() && p.log.allow(time.Now(), hintLogEvery) {
		f.log.Warn("clients are not understood: "+hint, "service", f.name, "client", client)
	}
}

// tlsRecordPrefix is how a client's TLS begins: a record of the handshake, in any version.
var tlsRecordPrefix = []byte{0x16, 0x03}

// httpHint is what to think of a client that has sent these bytes where a request should begin.
func httpHint(err error, sent []byte) (hint string) {
	switch {
	case bytes.HasPrefix(sent, tlsRecordPrefix):
		return "they speak TLS; for a service that passes it through, take http (-H) away"
	case timedOut(err) && len(sent) == 0:
		return "they wait for the server to speak first, as with SMTP or MySQL; for such a service, take http (-H) away"
	}
	return ""
}

// tlsHint is what to think of a client with whom a handshake has failed.
func tlsHint(err error) (hint string) {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "they do not speak TLS; for a service in the clear, take ssl_certificate (-E) away"
	}
	return ""
}

// silentClientHint is what to think of a client that says nothing where routes wait for its name.
const silentClientHint = "they wait for the server to speak first, as with SMTP or MySQL; route is for TLS and HTTP"

// proxyHeaderHint is what to think of a sender of proxy_in without a PROXY header.
func proxyHeaderHint(err error) (hint string) {
	if errors.Is(err, proxyproto.ErrMissing) {
		return "they send no PROXY header, and proxy_in asks for one; haproxy sends it with send-proxy, nginx with proxy_protocol on"
	}
	return ""
}

// logBadProxyHeader tells the log of a client without a good header.
func (f *frontend) logBadProxyHeader(slot int, client netip.Addr, err error) {
	f.log.LogAttrs(context.Background(), slog.LevelDebug, "no header",
		slog.String("service", f.name), slog.Int("slot", slot), slog.Any("client", client), slog.Any("err", err))
	f.logHint(expectsProxyHeader, client, proxyHeaderHint(err))
}
