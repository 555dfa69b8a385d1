//go:build !linux

package proxy

import "pen/internal/health"

// open returns nil, so checks use dial: only on Linux does one goroutine poll their sockets.
func (h *healthMonitor) open(*frontend, *server, string, bool) (*health.Socket, error) {
	return nil, nil
}
