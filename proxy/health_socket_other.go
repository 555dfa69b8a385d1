//go:build !linux

package proxy

import (
	"pen/internal/health"
	"pen/proxy/internal/backend"
)

// Open returns nil, so checks use Dial: only on Linux does one goroutine poll their sockets.
func (prober) Open(*backend.Server, string, bool) (*health.Socket, error) { return nil, nil }
