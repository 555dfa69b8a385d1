package daemon

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"

	"pen/internal/config"
	"pen/internal/node/preflight"
	"pen/internal/node/self"
	"pen/vip"
)

// Release removes the configured virtual addresses, their routes and their nftables rules from this
// machine, if a pen that was killed together with its guard has left them. It writes what it found
// to w. It refuses while a pen runs here.
func Release(line *config.CommandLine, w io.Writer) error {
	file := readStart(line.Local.File)
	if file.err != nil {
		return file.err
	}
	var local config.Local
	for _, s := range line.With(file.Statements) {
		s.Set(&local)
	}
	if !local.Clustered() || len(local.Virtual()) == 0 {
		gone, _ := vip.RemoveOrphanedRoutes() // with such a file, pen need not have the privilege
		reportReleased(w, gone)
		return nil
	}
	if self, err := self.Of(&local); err == nil {
		if err := checkPortUnused(self.Addr); err != nil {
			return err
		}
	}
	gone, err := vip.RemoveLeftovers(vipConfig(&local, nil))
	reportReleased(w, gone)
	return err
}

func reportReleased(w io.Writer, gone int) {
	if gone > 0 {
		fmt.Fprintf(w, "released %d addresses that an earlier process had left\n", gone)
	}
}

// checkPortUnused returns an error if this node's cluster port is in use.
func checkPortUnused(self netip.AddrPort) error {
	ln, err := net.Listen("tcp", self.String())
	if err == nil {
		return ln.Close()
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		if other := preflight.PortOwner(self); other != nil {
			return fmt.Errorf("nothing released, since the port does not tell whether pen runs: %w", other)
		}
		return fmt.Errorf("%s is in use: pen runs on this node; to move the addresses run `cluster transfer` on its control port, or stop it first", self)
	}
	return nil // pen can not run without this address either
}
