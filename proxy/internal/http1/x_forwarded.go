package http1

import (
	"bytes"
	"net/netip"

	"pen/state"
)

// Rewriter holds what is needed to set X-Forwarded-For and X-Forwarded-Proto, and to edit heads.
type Rewriter struct {
	Mode   state.Forwarded
	Client netip.Addr // of the connection; invalid: it has no address
	Secure bool       // it uses TLS
	Router Router     // nil: nothing is edited

	edits Edits      // of the latest request
	named netip.Addr // its client, see Router.Identify
}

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
		return !offersHTTP(field.value) // so the client stays with HTTP/1
	case settingsField:
		return false
	case forField:
		seen.forwardedFor = true
		seen.clients = seen.clients || h.Mode == state.ForwardedAppend && len(field.value) > 0
		return h.Mode == state.ForwardedKeep || h.Mode == state.ForwardedOff
	case protoField:
		seen.proto = true
		return h.Mode != state.ForwardedRemove
	case forVariant, protoVariant:
		return h.Mode == state.ForwardedKeep || h.Mode == state.ForwardedOff
	}
	return true
}

// appendForwarded appends X-Forwarded-Proto and X-Forwarded-For. fields are the request's own
// header lines; addresses kept from them precede the client's.
func (h *Rewriter) appendForwarded(out, fields []byte, seen *seenFields) []byte {
	if h.Mode == state.ForwardedOff {
		return out
	}
	if h.Mode == state.ForwardedRemove || !seen.proto {
		out = append(out, forwardedProto+": http"...)
		if h.Secure {
			out = append(out, 's')
		}
		out = append(out, crlf...)
	}
	if h.Mode == state.ForwardedKeep && seen.forwardedFor || !seen.clients && !h.Client.IsValid() {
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
		if len(out) > begin { // each hop of a chain adds its own peer
			out, last = append(out, ", "...), h.Client
		}
		out = last.Unmap().WithZone("").AppendTo(out)
	}
	return append(out, crlf...)
}
