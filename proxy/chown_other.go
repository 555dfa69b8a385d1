//go:build !linux

package proxy

// Chown does nothing: only on Linux does the owner of a listener matter.
func (p *Proxy) Chown(uid, gid int) error { return nil }
