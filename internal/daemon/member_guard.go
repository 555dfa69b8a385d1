package daemon

import (
	"net"
	"os"
	"slices"

	"pen/cluster"
)

// release returns the message that the guard sends if this node dies in that term.
func (m *member) release(term uint64) []byte {
	if !m.fallback.ElectedIn(term) {
		return nil // a term of fallback, without an election
	}
	return m.node.ReleaseMessage(term)
}

// updateGuardConns gives the guard the connections on which it announces this node's death, if they
// differ from before.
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
