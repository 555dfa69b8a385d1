package daemon

import (
	"net"
	"os"
	"slices"

	"pen/cluster"
)

// release is what the guard says when this node has died in that term.
func (m *member) release(term uint64) []byte {
	if !m.fallback.ElectedIn(term) {
		return nil // nobody was elected in it
	}
	return m.node.ReleaseMessage(term)
}

// updateGuardConns gives the guard the connections over which it can say that this node has
// died, when they are others than before.
func (m *member) updateGuardConns(before []cluster.ReleaseConn) []cluster.ReleaseConn {
	now := m.node.ReleaseConns()
	slices.SortFunc(now, func(a, b cluster.ReleaseConn) int { return slices.Compare(a.Peer[:], b.Peer[:]) })
	if slices.EqualFunc(before, now, func(a, b cluster.ReleaseConn) bool { return a.Conn == b.Conn }) {
		return before
	}
	var files []*os.File
	for _, c := range now {
		if tcp, ok := c.Conn.(*net.TCPConn); ok {
			if f, err := tcp.File(); err == nil {
				files = append(files, f)
			}
		}
	}
	m.vip.GuardConns(files, m.release)
	return now
}
