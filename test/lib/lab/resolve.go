//go:build linux

package lab

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// Resolve makes that the name server of the node's programs, and of no others. The node
// has a disk, and so mounts of its own.
func (n *Node) Resolve(by netip.Addr) error {
	text := fmt.Sprintf("nameserver %s\noptions timeout:1 attempts:1\n", by)
	if err := os.WriteFile(filepath.Join(n.Dir, "resolv.conf"), []byte(text), 0o644); err != nil {
		return err
	}
	return n.shell("mount --bind resolv.conf /etc/resolv.conf")
}
