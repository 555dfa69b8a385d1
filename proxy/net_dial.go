package proxy

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// systemKeepalive is SO_KEEPALIVE with the system's times.
var systemKeepalive = net.KeepAliveConfig{Enable: true, Idle: -1, Interval: -1, Count: -1}

// dialSelected connects to the selected server within the selection's connect timeout. It then
// sends the PROXY header and makes the TLS handshake, where these are configured.
func (c *netConn) dialSelected(ctx context.Context, v *backend.Server) (net.Conn, error) {
	if c.selection.TriesMarked() {
		limited, cancel := context.WithTimeout(ctx, c.selection.ConnectTimeout(c.frontend.settings.Load()))
		defer cancel()
		ctx = limited
	}
	conn, err := c.dial(ctx, v)
	if err != nil || c.datagrams {
		return conn, err
	}
	client := c.frontend.serverTLS.Load()
	switch {
	case !c.idler:
		c.sendProxyHeader(conn)
	case client != nil:
		_, _ = conn.Write(localProxyHeader(c.frontend.settings.Load().ProxyOut, endsOf(conn))) // the handshake reports any error
	}
	if client == nil {
		return conn, nil
	}
	return c.frontend.tlsToServer(ctx, client, conn, v, c.serverProtocols)
}

// tcpHandshake says how far a connect goes.
type tcpHandshake bool

const (
	fullHandshake tcpHandshake = false
	halfOpen      tcpHandshake = true // see rawconn.WithholdAck; the connection can only be closed
)

// dial connects to v.
func (c *netConn) dial(ctx context.Context, v *backend.Server) (net.Conn, error) {
	return c.dialWith(ctx, v, fullHandshake)
}

func (c *netConn) dialWith(ctx context.Context, v *backend.Server, how tcpHandshake) (conn net.Conn, err error) {
	settings := c.frontend.settings.Load()
	switch {
	case settings.Protocol == state.UDP && v.Path() != "":
		return nil, syscall.EPROTONOSUPPORT
	case settings.Protocol == state.UDP:
		return c.dialFlow(ctx, v, settings)
	case v.Path() != "":
		d := dialer(settings)
		return dialUnix(ctx, &d, v.Path())
	}
	return c.dialFromAnyPort(ctx, v, settings, how)
}

// dialFromAnyPort connects over TCP or UDP from a local port that is free.
func (c *netConn) dialFromAnyPort(ctx context.Context, v *backend.Server, settings *state.Settings, how tcpHandshake) (conn net.Conn, err error) {
	plan := dialPlan{server: v, to: v.Addr(), source: settings.Source, udp: settings.Protocol == state.UDP, survives: settings.Survive}
	err = syscall.EADDRNOTAVAIL
	c.engine.fromLocalAddr(plan, time.Now(), func(source netip.Addr, port uint16) bool {
		conn, err = c.dialFrom(ctx, v, settings, netip.AddrPortFrom(source, port), how)
		return isPortInUse(err)
	})
	return conn, err
}

// isPortInUse reports whether a connect failed because its local port was taken, or none was free.
func isPortInUse(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

func dialer(settings *state.Settings) net.Dialer {
	d := net.Dialer{Timeout: backend.ConnectTimeout(settings), KeepAlive: -1, Control: rawconn.PrepareDial}
	if settings.Keepalive {
		d.KeepAliveConfig = systemKeepalive
	}
	return d
}

// dialFrom connects from a given source address and port; the system chooses what is missing. If the
// address is unavailable it connects without it, as the original pen does.
func (c *netConn) dialFrom(ctx context.Context, v *backend.Server, settings *state.Settings, from netip.AddrPort, how tcpHandshake) (net.Conn, error) {
	d, network := dialer(settings), "tcp"
	if settings.Protocol == state.UDP {
		network = "udp"
	}
	sourceFallback := c.setLocalAddr(&d, network, v, settings, from)
	connect := func() (net.Conn, error) {
		if how == halfOpen {
			d.Control = rawconn.WithholdAck(d.Control)
		}
		return d.DialContext(ctx, network, v.Addr().String())
	}
	conn, err := connect()
	if failed, ok := errors.AsType[*os.SyscallError](err); d.LocalAddr != nil && (ok && failed.Syscall == "bind" || sourceFallback.refused != nil) {
		if from.Port() != 0 && errors.Is(err, syscall.EADDRINUSE) {
			return nil, syscall.EADDRINUSE // another port may do
		}
		sourceFallback.note(cmp.Or(sourceFallback.refused, err))
		d.LocalAddr, d.Control = nil, rawconn.PrepareDial
		conn, err = connect()
	}
	if tcp, ok := conn.(*net.TCPConn); ok && how == fullHandshake {
		_ = tcp.SetLinger(-1) // see rawconn.PrepareDial
		if !settings.NoDelay {
			_ = tcp.SetNoDelay(false)
		}
	}
	return conn, err
}

// sourceFallback reports that a connection is made without the requested local address.
type sourceFallback struct {
	note    func(error)
	refused error // error from making the socket transparent
}

// setLocalAddr sets the dialer's local port and address: the source address or, with transparent,
// the client's.
func (c *netConn) setLocalAddr(d *net.Dialer, network string, v *backend.Server, settings *state.Settings, from netip.AddrPort) *sourceFallback {
	local, port, w := from.Addr().Unmap(), from.Port(), &sourceFallback{}
	transparent := settings.Transparent && !settings.Source.IsValid()
	wanted := local.IsValid() || transparent
	w.note = func(err error) { c.engine.logSourceUnavailable(local, err) }
	if transparent {
		local = c.client.Unmap()
		w.note = func(err error) { c.frontend.logNotTransparent(v, local, plainError(err)) }
		d.Control = func(network, address string, raw syscall.RawConn) error {
			w.refused = setTransparent(network, raw)
			return cmp.Or(w.refused, rawconn.PrepareDial(network, address, raw))
		}
	}
	if wanted && (!local.IsValid() || local.Is4() != v.Addr().Addr().Is4()) {
		w.note(syscall.EAFNOSUPPORT)
		d.Control, local = rawconn.PrepareDial, netip.Addr{}
	}
	switch {
	case local.IsValid() && network == "udp":
		d.LocalAddr = net.UDPAddrFromAddrPort(netip.AddrPortFrom(local, port))
	case network == "tcp" && (local.IsValid() || port != 0):
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(local, port))
	}
	return w
}

// dialUnix connects to a Unix socket. A full backlog is not a failure of the server, so it retries
// until the connect timeout.
func dialUnix(ctx context.Context, d *net.Dialer, path string) (net.Conn, error) {
	end := time.Now().Add(d.Timeout)
	for {
		conn, err := d.DialContext(ctx, "unix", path)
		if !errors.Is(err, syscall.EAGAIN) || time.Now().After(end) || !wait.Sleep(ctx, backlogFullPause) {
			return conn, err
		}
	}
}

// backlogFullPause is the pause before retrying a server with a full backlog.
const backlogFullPause = 50 * time.Millisecond

// logNotTransparent counts a connect that could not use the client's address despite transparent.
// It logs once per server, since the cause is usually the same for all its clients.
func (f *frontend) logNotTransparent(v *backend.Server, client netip.Addr, err error) {
	f.notTransparent.Add(1)
	if v.NoteNotTransparent() {
		f.log.Warn("the server sees this machine's address and not the client's", "service", f.name, v.Attrs(), "client", client, "err", err)
	}
}
