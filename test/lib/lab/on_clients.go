//go:build linux

package lab

import "net/netip"

// OnClients runs f on a thread of the clients' machine: the sockets that it makes, and the programs
// that it starts, are there. f must not call it again.
func (l *Lab) OnClients(f func() error) error { return l.clients.do(f) }

// ClientsRouter is the address at which the nodes reach the clients' machine.
var ClientsRouter = netip.AddrFrom4([4]byte{10, 0, 0, routerHost})
