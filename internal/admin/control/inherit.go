package control

import (
	"net"
	"net/netip"
	"os"
	"syscall"
)

// Sockets are the descriptors of listening sockets, by network and address, as one process hands
// them to another.
type Sockets map[string]int

// inheritListener returns a listener that takes ownership of the inherited socket of that name; nil
// if there is none.
func (s Sockets) inheritListener(name string) (net.Listener, error) {
	fd, ok := s[name]
	if !ok {
		return nil, nil
	}
	delete(s, name)
	f := os.NewFile(uintptr(fd), name)
	defer f.Close() // FileListener makes its own descriptor
	return net.FileListener(f)
}

// socketName is the name of a listener in Sockets.
func socketName(l net.Listener) string {
	if a, ok := l.Addr().(*net.TCPAddr); ok {
		return tcpName(a.AddrPort())
	}
	return unixName(l.Addr().String())
}

func tcpName(a netip.AddrPort) string { return network(a.Addr()) + " " + a.String() }
func unixName(path string) string     { return "unix " + path }

// Sockets returns the listening sockets. The port keeps ownership.
func (p *Port) Sockets() Sockets {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := Sockets{}
	for _, l := range p.listeners {
		if c, ok := l.(syscall.Conn); ok {
			if raw, err := c.SyscallConn(); err == nil {
				_ = raw.Control(func(fd uintptr) { all[socketName(l)] = int(fd) })
			}
		}
	}
	return all
}
