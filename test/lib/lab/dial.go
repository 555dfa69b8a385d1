//go:build linux

package lab

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// dialed counts the calls of Dial, which takes the clients in turn.
var dialed atomic.Uint32

// Dial connects a client to an IP address and port, by "tcp" or "udp". The clients take turns.
// Unlike a dial inside OnClients, it does not hold up other callers while it waits.
func (l *Lab) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	client := int(dialed.Add(1) % MaxClients)
	from := ClientAddr(client)
	if to.Addr().Is6() {
		from = ClientAddr6(client)
	}
	return l.clients.dial(ctx, network, from, to)
}

// dial connects from the cell's namespace. If from is zero, the kernel chooses it.
func (c *cell) dial(ctx context.Context, network string, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
	family := unix.AF_INET
	if to.Addr().Is6() {
		family = unix.AF_INET6
	}
	// Without keep-alive probes, so that an idle connection is silent.
	d, kind := net.Dialer{KeepAlive: -1, LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}, unix.SOCK_STREAM
	if strings.HasPrefix(network, "udp") {
		d.LocalAddr, kind = &net.UDPAddr{IP: from.AsSlice()}, unix.SOCK_DGRAM
	}
	d.Control = func(_, _ string, raw syscall.RawConn) error {
		var replaced error
		err := raw.Control(func(fd uintptr) { replaced = c.replaceSocket(int(fd), family, kind) })
		return errors.Join(err, replaced)
	}
	return d.DialContext(ctx, network, to.String())
}

// replaceSocket makes fd a new socket of the cell's namespace.
func (c *cell) replaceSocket(fd, family, kind int) error {
	return c.do(func() error {
		inside, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(inside)
		// The port is chosen at the connect, when the other side is known.
		if err := unix.SetsockoptInt(inside, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1); err != nil {
			return err
		}
		return unix.Dup3(inside, fd, unix.O_CLOEXEC)
	})
}
