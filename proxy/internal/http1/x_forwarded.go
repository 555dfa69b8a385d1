package http1

import (
	"bytes"
	"net/netip"

	"pen/state"
)

// Rewriter holds what is needed to set the forwarding headers, and to edit heads.
type Rewriter struct {
	Client netip.Addr // the connection's peer; the zero Addr if it has no IP address
	Router Router     // nil: requests are not routed, and get no Edits
	Mode   state.Forwarded
	Secure bool // the connection uses TLS

	otherScheme bool         // a trusted peer says that its client's use of TLS is the opposite of Secure
	offer       offer        // what the latest request with Edits.Compress allows
	edits       LastingEdits // the edits of the latest request
	named       netip.Addr   // the client that a trusted proxy has named for the latest request
}

// identify asks the Router for the client of a request, and notes whether that client uses HTTPS. It
// reports whether the peer is a trusted proxy.
func (h *Rewriter) identify(fields []byte) (trusted bool) {
	h.named, trusted = h.Router.Identify(h.Client, fields)
	h.otherScheme = trusted && namesHTTPS(fields, h.Secure) != h.Secure
	return trusted
}

// dropForgedClients removes the header lines in out[begin:] that a server would take for the Router's
// ClientHeader, although no trusted proxy has written them. A proxy passes on its client's other spellings.
func (h *Rewriter) dropForgedClients(out []byte, begin int, trusted bool, seen *seenFields) []byte {
	header := h.Router.ClientHeader()
	if header == "" {
		return out
	}
	switch kindOf([]byte(header)) {
	case otherField, claimField:
	case forField:
		seen.forwardedFor = seen.forwardedFor && trusted
		seen.clients = seen.clients && trusted
	default: // dropping a field such as Content-Length would change the request's framing
		return out
	}
	kept := out[:begin]
	for line := range bytes.Lines(out[begin:]) {
		name := line[:bytes.IndexByte(line, ':')]
		if !sameName(name, header, true) || (trusted && equalFold(name, header)) {
			kept = append(kept, line...)
		}
	}
	return kept
}

// namesHTTPS reports whether the last entry of X-Forwarded-Proto names a scheme with TLS. Without a
// known scheme it returns ofPeer. Earlier entries are ignored, since the client may have sent them.
func namesHTTPS(fields []byte, ofPeer bool) bool {
	var last []byte
	for name, value := range fieldLines(fields) {
		if equalFold(name, forwardedProto) {
			_, last = cutLastEntry(trimSeparators(value))
		}
	}
	switch {
	case equalFold(last, "https"), equalFold(last, "wss"):
		return true
	case equalFold(last, "http"), equalFold(last, "ws"):
		return false
	}
	return ofPeer
}

func (h *Rewriter) isHTTPS() bool { return h.Secure != h.otherScheme }

// IsHTTPS reports whether the client of the latest request uses TLS. A trusted proxy's
// X-Forwarded-Proto takes precedence over the connection to pen.
func (x *Exchange) IsHTTPS() bool { return x.requests.isHTTPS() }

// client returns the client of the latest request.
func (h *Rewriter) client() netip.Addr {
	if h.named.IsValid() {
		return h.named
	}
	return h.Client
}

// keepsField reports whether a field goes on to the server as it is.
func (h *Rewriter) keepsField(field fieldLine, seen *seenFields) bool {
	switch field.kind {
	case upgradeField:
		return !offersHTTP(field.value) // an offer of HTTP/2 or TLS is dropped, so the client stays with HTTP/1
	case settingsField:
		return false
	case forField:
		seen.forwardedFor = true
		seen.clients = seen.clients || (h.Mode == state.ForwardedAppend && len(field.value) > 0)
		return h.Mode == state.ForwardedKeep || h.Mode == state.ForwardedOff
	case protoField:
		seen.proto = true
		return !h.Mode.Replaces()
	case claimField:
		return !h.Mode.Replaces()
	case forVariant, protoVariant:
		return h.Mode == state.ForwardedKeep || h.Mode == state.ForwardedOff
	}
	return true
}

// appendForwarded appends X-Forwarded-Proto and X-Forwarded-For, as far as h.Mode calls for them.
// fields are the request's own header lines; addresses kept from them precede the address that pen
// adds.
func (h *Rewriter) appendForwarded(out, fields []byte, seen *seenFields) []byte {
	if h.Mode == state.ForwardedOff {
		return out
	}
	if h.Mode.Replaces() || !seen.proto {
		out = append(out, forwardedProto+": http"...)
		if h.isHTTPS() {
			out = append(out, 's')
		}
		out = append(out, crlf...)
	}
	if (h.Mode == state.ForwardedKeep && seen.forwardedFor) || (!seen.clients && !h.Client.IsValid()) {
		return out
	}
	out = append(out, forwardedFor+": "...)
	begin := len(out)
	for seen.clients {
		var line []byte
		if line, fields, _ = bytes.Cut(fields, crlf); len(line) == 0 {
			break
		}
		if field, _ := fieldOf(line); field.kind == forField && len(field.value) > 0 {
			if len(out) > begin {
				out = append(out, ", "...)
			}
			out = append(out, field.value...)
		}
	}
	if h.Client.IsValid() {
		last := h.client()
		// An X-Forwarded-For list that is kept gets the peer's address, not the address of the client
		// that the peer names.
		if len(out) > begin {
			out, last = append(out, ", "...), h.Client
		}
		out = last.Unmap().WithZone("").AppendTo(out)
	}
	return append(out, crlf...)
}

// appendRealIP appends X-Real-IP, if h.Mode calls for it and the client has an address.
func (h *Rewriter) appendRealIP(out []byte) []byte {
	client := h.client()
	if !h.Mode.Replaces() || !client.IsValid() {
		return out
	}
	out = append(out, realIP+": "...)
	out = client.Unmap().WithZone("").AppendTo(out)
	return append(out, crlf...)
}
