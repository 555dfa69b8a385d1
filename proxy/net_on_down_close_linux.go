package proxy

import (
	"net"
	"time"

	"pen/proxy/internal/rawconn"
)

func probeServerConn(conn net.Conn) {
	if raw := rawconn.Of(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) { probeServerFD(int(fd)) })
	}
}

// endProbeConn restores the keepalive settings, and reports whether the probes went unanswered.
func endProbeConn(conn net.Conn, asked time.Duration, keepalive bool) (unanswered bool) {
	if raw := rawconn.Of(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) { unanswered = endProbeFD(int(fd), asked, keepalive) })
	}
	return unanswered
}
