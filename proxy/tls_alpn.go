package proxy

import (
	"slices"
	"strings"

	"pen/proxy/internal/http2"
	"pen/state"
)

var httpProtocols = []string{http2.Protocol, "http/1.1"}

// clientProtocols returns the ALPN protocols offered to clients.
func clientProtocols(settings *state.Settings) []string {
	switch {
	case settings.Dummy:
	case settings.ALPN != "":
		return strings.Split(settings.ALPN, ",")
	case settings.HTTP.Heads:
		return httpProtocols
	}
	return nil
}

// offersHTTP2 reports whether f offers HTTP/2 to its clients by ALPN.
func (f *frontend) offersHTTP2() bool {
	protocols := f.protocols.Load()
	return protocols != nil && slices.Contains(*protocols, http2.Protocol)
}
