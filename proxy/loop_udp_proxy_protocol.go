package proxy

import (
	"net/netip"

	"pen/proxy/internal/balance"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
)

// addrsOf returns the client-side source and destination addresses of a new flow.
func (l *loop) addrsOf(n *flowRequest) proxyproto.Addrs {
	if n.named.Known() {
		return n.named
	}
	local := sock.LocalAddr(n.listener.udpSockets[l.index])
	if n.key.local != ([16]byte{}) {
		local = netip.AddrPortFrom(netip.AddrFrom16(n.key.local), local.Port())
	}
	return proxyproto.Addrs{Client: netip.AddrPortFrom(netip.AddrFrom16(n.key.client), uint16(n.key.port)), Local: local}
}

// viaProxy returns the key for a client named in a PROXY header, where k is the key of the sending
// proxy. A proxy may forward many clients from one port. The key includes a hash of the proxy's
// address, so that two proxies that name the same client port get separate flows.
func (k flowKey) viaProxy(client netip.AddrPort) flowKey {
	sender := balance.HashAddr(netip.AddrFrom16(k.client)) + uint64(k.port)*0x9e3779b97f4a7c15
	return flowKey{
		client: client.Addr().As16(), port: uint32(client.Port()), local: k.local,
		scope: uint32(sender >> 32), listener: ^k.listener,
	}
}
