//go:build linux

package lab

import "net"

// Listen opens a TCP listener on the node. It belongs to the caller's process, so it outlives
// whatever is done to the node's programs.
func (n *Node) Listen(addr string) (l net.Listener, err error) {
	err = n.cell.do(func() error {
		l, err = net.Listen("tcp", addr)
		return err
	})
	return l, err
}
