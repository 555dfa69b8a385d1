package proxy

import (
	"net/netip"

	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// With UDP, every datagram to a server starts with a PROXY header of version 2, since there is no
// stream that one header could precede. Replies have none.

// datagramHeader returns the header for each datagram to a server, or nil if none is configured.
func datagramHeader(settings *state.Settings, a proxyproto.Addrs) []byte {
	if settings.Protocol != state.UDP || settings.ProxyOut != state.ProxyV2 {
		return nil
	}
	return proxyproto.AppendDatagram(nil, a)
}

// readDatagramHeader parses the PROXY header of a datagram whose sender must send one. a is not
// Known if the header names no client. If ok is false the header is missing or invalid, and the
// datagram is dropped.
func (f *frontend) readDatagramHeader(sender netip.Addr, datagram []byte) (a proxyproto.Addrs, data []byte, ok bool) {
	a, size, err := proxyproto.ParseDatagram(datagram)
	if err != nil {
		f.reject(HeaderFailed, sender)
		f.logBadProxyHeader(-1, sender, err)
		return a, nil, false
	}
	f.protocolHints[expectsProxyHeader].markValid()
	return a, datagram[size:], true
}
