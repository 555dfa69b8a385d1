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
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// PortOwner returns an error that names a program listening at that address, or at one of its further
// ports. It finds none without permission to inspect other processes. Another pen does not count: it
// may be running while its file is checked.
func PortOwner(at netip.AddrPort, further ...uint16) error {
	taken := map[uint16]bool{}
	for _, port := range append(further, at.Port()) {
		if port != 0 && errors.Is(tryBind(netip.AddrPortFrom(at.Addr(), port)), unix.EADDRINUSE) {
			taken[port] = true
		}
	}
	if len(taken) == 0 {
		return nil
	}
	own, _ := os.Executable()
	sockets := listeningSockets(at.Addr(), taken)
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, descriptor := range descriptors {
		socket, _ := os.Readlink(descriptor)
		port, found := sockets[socket]
		if !found {
			continue
		}
		delete(sockets, socket) // the first process stands for all that share it
		pid := strings.Split(descriptor, "/")[2]
		name, err := os.Readlink(filepath.Join("/proc", pid, "exe"))
		name = strings.TrimSuffix(name, " (deleted)") // its file has been replaced, as for an upgrade
		if err == nil && (filepath.Base(name) != filepath.Base(own) || pid == fmt.Sprint(os.Getpid())) {
			return fmt.Errorf("%s has port %d (process %s): pen cannot start beside it", filepath.Base(name), port, pid)
		}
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

// listeningSockets returns the sockets that listen at these ports of an address, or are in their way,
// as /proc names them, and the port of each.
func listeningSockets(addr netip.Addr, ports map[uint16]bool) map[string]uint16 {
	sockets := map[string]uint16{}
	const state, inode, listens = 3, 9, "0A"
	for _, name := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		f, err := os.Open(name)
		if err != nil {
			continue
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			words := strings.Fields(lines.Text())
			if len(words) <= inode || words[state] != listens {
				continue
			}
			host, portText, _ := strings.Cut(words[1], ":")
			if port, err := strconv.ParseUint(portText, 16, 16); err == nil && ports[uint16(port)] && overlaps(host, addr) {
				sockets["socket:["+words[inode]+"]"] = uint16(port)
			}
		}
		f.Close()
	}
	return sockets
}

// overlaps reports whether a socket's local address, as /proc/net/tcp prints it, covers at or is
// covered by it. The address has words of 32 bits in host byte order.
func overlaps(local string, at netip.Addr) bool {
	b, err := hex.DecodeString(local)
	if err != nil {
		return false
	}
	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	a, _ := netip.AddrFromSlice(b)
	return a.Unmap().IsUnspecified() || at.IsUnspecified() || a.Unmap() == at.Unmap().WithZone("")
}
