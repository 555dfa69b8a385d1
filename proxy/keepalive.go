package proxy

import (
	"net"
	"time"
)

// TCP keepalive settings for client connections. The kernel's default would send the first probe
// after two hours.
var (
	// defaultKeepalive applies to every client. The idle time is long enough not to keep a phone
	// awake, and shorter than routers' idle timeouts. A client that vanishes is detected after
	// eight minutes; an outage of under four ends no connection.
	defaultKeepalive = net.KeepAliveConfig{Enable: true, Idle: 4 * time.Minute, Interval: 30 * time.Second, Count: 8}

	// halfClosedKeepalive applies to a client that has sent EOF while the server is silent. If the
	// client has closed fully, its kernel answers with a reset at most a minute after the close. A
	// client that still waits for its response acknowledges, and survives a five-minute outage.
	halfClosedKeepalive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 15 * time.Second, Count: 20}

	// probeKeepalive probes at once and then every second, see livenessCheck. The check ends the
	// connection before the kernel would.
	probeKeepalive = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 100}
)
