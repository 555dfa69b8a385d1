package preflight

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// PortOwner returns an error that names the program listening at that address. It finds none
// without permission to inspect other processes. Another pen does not count: it may be running
// while its file is checked.
func PortOwner(at netip.AddrPort) error {
	if at.Port() == 0 || !errors.Is(tryBind(at), unix.EADDRINUSE) {
		return nil
	}
	own, _ := os.Executable()
	for _, socket := range listeningSockets(at) {
		pid := processOfSocket(socket)
		name, err := os.Readlink(filepath.Join("/proc", pid, "exe"))
		name = strings.TrimSuffix(name, " (deleted)") // its file has been replaced, as for an upgrade
		if pid == "" || err != nil || filepath.Base(name) == filepath.Base(own) && pid != fmt.Sprint(os.Getpid()) {
			continue
		}
		return fmt.Errorf("%s has port %d (process %s): pen cannot start beside it", filepath.Base(name), at.Port(), pid)
	}
	return nil
}

// tryBind binds a socket without listening, so that no client can connect to it.
func tryBind(at netip.AddrPort) error {
	domain, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16()})
	if at.Addr().Is4() {
		domain, address = unix.AF_INET, &unix.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}
	}
	fd, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	return unix.Bind(fd, address)
}

// listeningSockets are the sockets that listen at an address, or are in its way, as /proc names them.
func listeningSockets(at netip.AddrPort) (sockets []string) {
	const state, inode, listens = 3, 9, "0A"
	for _, name := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(name)
		if err != nil {
			continue
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			words := strings.Fields(lines.Text())
			if len(words) > inode && words[state] == listens && overlaps(words[1], at) {
				sockets = append(sockets, "socket:["+words[inode]+"]")
			}
		}
		f.Close()
	}
	return sockets
}

// overlaps reports whether a socket's local address, as /proc/net/tcp prints it, covers at or is
// covered by it. The address has words of 32 bits in host byte order.
func overlaps(local string, at netip.AddrPort) bool {
	text, samePort := strings.CutSuffix(local, fmt.Sprintf(":%04X", at.Port()))
	b, err := hex.DecodeString(text)
	if !samePort || err != nil {
		return false
	}
	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap().IsUnspecified() || at.Addr().IsUnspecified() || a.Unmap() == at.Addr().Unmap().WithZone("")
}

// processOfSocket returns the id of a process that has the socket open.
func processOfSocket(socket string) string {
	all, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, name := range all {
		if to, err := os.Readlink(name); err == nil && to == socket {
			return strings.Split(name, "/")[2]
		}
	}
	return ""
}
