package cluster

import (
	"os"

	"pen/cluster/internal/transport"
)

// Key is what the nodes of a cluster share and nobody else knows.
type Key = transport.Key

// GenerateKey makes a new key.
func GenerateKey() Key { return transport.GenerateKey() }

// ProtectKey closes the file of a key to all but its owner and the service.
func ProtectKey(f *os.File) error { return transport.ProtectKey(f) }

// ReadKey reads a key from a file that others can not read, and the one before it, if that still
// counts.
func ReadKey(path string) (key, old Key, err error) { return transport.ReadKey(path) }
