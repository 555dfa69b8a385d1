package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"pen/internal/health"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// prober is the backend.Prober of a service. Its connections count against the descriptor budget.
type prober struct {
	proxy    *Proxy
	frontend *frontend
}

// HasClients reports whether clients can come to the service, or it still has connections that need
// health checks after a handover.
func (h prober) HasClients() bool { return h.frontend.hasClients() || h.proxy.supervises(h.frontend) }

// OwnNetworks returns this machine's addresses, or nil in a simulated Options.Network, where they mean
// nothing.
func (h prober) OwnNetworks() []netip.Prefix {
	if h.proxy.opts.Network != nil {
		return nil
	}
	return ownNetworks()
}

// Dial connects for a health check. A TCP check of the address to which the clients of a TCP service
// are relayed connects as for a client, including the PROXY header.
func (h prober) Dial(ctx context.Context, v *backend.Server, network, address string) (net.Conn, error) {
	engine, f := h.proxy.engine, h.frontend
	if !engine.reserveFiles(1) {
		return nil, unableToCheck(syscall.EMFILE)
	}
	settings := f.settings.Load()
	asClient := network == "tcp" && settings.Protocol == state.TCP && address == v.String()
	conn, err := h.connect(ctx, v, network, address, asClient, fullHandshake)
	unable := isResourceError(err) || isPortInUse(err) || errors.Is(err, context.Canceled)
	if !unable && network == "tcp" && !h.isTry() {
		f.backend.RecordCheckConnect(v, asClient, err)
	}
	switch {
	case err == nil:
		conn = &countedConn{Conn: conn, release: sync.OnceFunc(func() { engine.releaseFiles(1) })}
		if network == "udp" && settings.Protocol == state.UDP && address == v.String() {
			if header := datagramHeader(settings, proxyproto.Addrs{}); header != nil {
				conn = &headerPrefixConn{Conn: conn, header: header}
			}
		}
		if asClient {
			_, err = conn.Write(localProxyHeader(settings.ProxyOut, endsOf(conn)))
		}
		return conn, err
	case isResourceError(err), isPortInUse(err):
		err = unableToCheck(err)
	}
	engine.releaseFiles(1)
	return nil, err
}

func unableToCheck(err error) error { return errors.Join(health.ErrUnable, err) }

// countedConn returns its descriptor to the descriptor budget when it is closed.
type countedConn struct {
	net.Conn
	release func()
}

func (c *countedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// localProxyHeader returns the PROXY header for pen's own connections, which have no client. Version
// 1 names a TCP connection's own ends, because some servers reject UNKNOWN (proxy-protocol.txt, 2.1).
func localProxyHeader(version state.ProxyHeader, ends proxyproto.Addrs) []byte {
	if version == state.ProxyV2 {
		return []byte("\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00")
	}
	return proxyproto.Append(nil, version, ends, nil)
}

// OwnProxyHeader returns the PROXY header that a health check would send on conn.
func OwnProxyHeader(version state.ProxyHeader, conn net.Conn) []byte {
	return localProxyHeader(version, endsOf(conn))
}

// endsOf returns the addresses of a TCP connection to a server, with pen's end as Client. For any
// other connection it returns the zero value.
func endsOf(conn net.Conn) proxyproto.Addrs {
	from, ok1 := conn.LocalAddr().(*net.TCPAddr)
	to, ok2 := conn.RemoteAddr().(*net.TCPAddr)
	if !ok1 || !ok2 {
		return proxyproto.Addrs{}
	}
	return proxyproto.Addrs{Client: from.AddrPort(), Local: to.AddrPort()}
}

// Probe finds out whether v accepts connections at address. The operator has not asked for probes, so
// they must not harm a server: MySQL blocks an address after 100 connections that end before a login,
// and many servers log each one. So a probe leaves the TCP handshake half open where the system allows,
// unless it has to make a TLS handshake. A probe that completes its connect to a TCP service's server,
// as on a Unix socket, sends the PROXY header that the server expects.
func (h prober) Probe(ctx context.Context, v *backend.Server, address string) error {
	p, f := h.proxy, h.frontend
	isRemoved := !h.isTry() && p.frontend(f.name) != f
	if isRemoved || !p.engine.reserveFiles(1) {
		return unableToCheck(syscall.EMFILE)
	}
	defer p.engine.releaseFiles(1)
	settings, client, how := f.settings.Load(), f.serverTLS.Load(), halfOpen
	asClient := settings.Protocol == state.TCP && address == v.String()
	if asClient && (client != nil || v.Path() != "" || !rawconn.CanWithholdAck) {
		how = fullHandshake
	}
	conn, err := h.connect(ctx, v, "tcp", address, asClient, how)
	if err == nil && how == fullHandshake {
		// A write error is ignored: the connect or the TLS handshake decides the probe.
		_, _ = conn.Write(localProxyHeader(settings.ProxyOut, endsOf(conn)))
		if client != nil {
			conn, err = f.tlsToServer(ctx, client, conn, v)
		}
	}
	switch {
	case err == nil:
		conn.Close()
		return nil
	case isResourceError(err), isPortInUse(err):
		return unableToCheck(err)
	}
	return plainError(err)
}
