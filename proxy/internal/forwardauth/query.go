// Package forwardauth writes the query with which pen asks a gateway about a request, and reads the
// verdict from its answer. The query is that of Caddy's forward_auth and traefik's forwardAuth. The
// package does no I/O.
package forwardauth

import (
	"net/netip"
	"slices"
	"strings"

	"pen/proxy/internal/http1"
	"pen/state"
)

// Gateway holds the settings of an `auth forward` line that shape the query and its answer. It is
// immutable.
type Gateway struct {
	SetsHost bool // a Host header rule of the gateway's service applies, through Request.HostField

	uri      string
	identity []string
	withheld []string // client headers that are not sent to the authentication gateway
}

// New returns the gateway of a RestrictForward that has passed its Check.
func New(r state.Restriction) *Gateway {
	g := &Gateway{SetsHost: r.SetsHost(), uri: r.URI, identity: r.Identity()}
	// Authorization is reserved if the gateway may replace it, but the gateway must still see the
	// client's credentials.
	g.withheld = slices.DeleteFunc(r.Reserved(), func(name string) bool {
		return strings.EqualFold(name, "Authorization")
	})
	g.withheld = append(g.withheld, "Content-Length", "Expect", "Range", "TE", "Trailer")
	return g
}

// withheldFamilies are the name prefixes of further client headers that the gateway does not get.
var withheldFamilies = []string{"X-Forwarded-", "X-Original-", "X-Auth-Request-", "If-"}

// withholds reports whether a client's header stays out of the query: it could mislead the gateway, or is
// about the body or the resource.
func (g *Gateway) withholds(name []byte) bool {
	for _, other := range g.withheld {
		if len(name) == len(other) && http1.SameRequestField(name, other) {
			return true
		}
	}
	for _, prefix := range withheldFamilies {
		if len(name) >= len(prefix) && http1.SameRequestField(name[:len(prefix)], prefix) {
			return true
		}
	}
	return false
}

// Request is what the gateway is asked about.
type Request struct {
	Head   []byte // the request's head, as a RequestParser has passed it on
	Target http1.Target
	Client netip.Addr // the zero Addr if the client has no IP address
	Secure bool

	HostField []byte // a header line that replaces the client's Host field; empty: no replacement
}

// AppendQuery appends a whole request for the gateway. It returns nil if r has no Host header, or if the
// gateway and the server could read different hosts in it.
func (g *Gateway) AppendQuery(out []byte, r *Request) []byte {
	out = append(append(append(out, "GET "...), g.uri...), " HTTP/1.1\r\n"...)
	out = append(out, r.HostField...)
	var host []byte
	for name, value := range http1.Fields(r.Head) {
		if http1.SameRequestField(name, "Host") {
			if host = value; len(r.HostField) > 0 {
				continue
			}
		}
		if !g.withholds(name) && !http1.IsHopByHop(name, value) {
			out = appendField(out, name, value)
		}
	}
	if len(host) == 0 || !r.Target.HasClearHost() {
		return nil
	}
	out = append(append(out, "X-Forwarded-Method: "...), r.Target.Method...)
	if out = append(out, "\r\nX-Forwarded-Proto: http"...); r.Secure {
		out = append(out, 's')
	}
	out = append(append(out, "\r\nX-Forwarded-Host: "...), host...)
	out = append(append(append(out, "\r\nX-Forwarded-Uri: "...), r.Target.Path...), r.Target.Query...)
	if client := r.Client.Unmap().WithZone(""); client.IsValid() {
		out = client.AppendTo(append(out, "\r\nX-Forwarded-For: "...))
		out = client.AppendTo(append(out, "\r\nX-Real-IP: "...))
	}
	return append(out, "\r\n\r\n"...)
}

func appendField(out, name, value []byte) []byte {
	return append(append(append(append(out, name...), ": "...), value...), "\r\n"...)
}
