package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setFDKeepalive sets a socket's keepalive times. It has no effect on a non-TCP socket.
func setFDKeepalive(fd int, how net.KeepAliveConfig) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(how.Interval/time.Second))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, how.Count)
	// Set last, because it restarts the timer.
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(how.Idle/time.Second))
}

// probeResult is the outcome of keepalive probing.
type probeResult uint8

const (
	probePending probeResult = iota
	probeAnswered
	probeUnanswered
)

// minLostProbes is how many packets must go unanswered, so that a single loss does not decide.
const minLostProbes = 2

// keepaliveResult returns whether the peer has acknowledged anything since probing began, asked
// ago. With unacknowledged data, retransmissions serve as the probes. A peer that merely does not
// read still answers zero-window probes.
func keepaliveResult(fd int, asked time.Duration) probeResult {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	switch {
	case err != nil || time.Duration(info.Last_ack_recv)*time.Millisecond < asked:
		return probeAnswered
	case asked >= probeTimeout && int(info.Probes)+int(info.Retransmits) >= minLostProbes:
		return probeUnanswered
	}
	return probePending
}
