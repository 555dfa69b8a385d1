//go:build !linux

package proxy

import (
	"net"
	"time"
)

// probeServerConn starts keepalive probes. Their result cannot be queried on this system, so the
// kernel is left to close an unresponsive connection.
func probeServerConn(conn net.Conn) {
	setConnKeepalive(conn, net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3})
}

func endProbeConn(conn net.Conn, _ time.Duration, keepalive bool) (unanswered bool) {
	how := defaultKeepalive
	how.Enable = keepalive
	setConnKeepalive(conn, how)
	return false
}
