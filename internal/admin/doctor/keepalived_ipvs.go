package doctor

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pen/internal/admin/facts"
	"pen/vip"
)

// keepalivedRuns finds a keepalived in pen's network namespace. One in another namespace, such as a
// container's, is harmless.
func keepalivedRuns(m *machine) ([]facts.Problem, error) {
	if len(m.local.VIPs) == 0 {
		return nil, nil
	}
	dirs, err := filepath.Glob(m.proc + "/[0-9]*") // with "/comm", Glob would list each directory
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		comm, err := os.ReadFile(dir + "/comm")
		if err != nil || strings.TrimSpace(string(comm)) != "keepalived" || !m.sharesNetwork(dir) {
			continue
		}
		return keepalivedProblem("keepalived runs on this machine, too (process " + filepath.Base(dir) + ")"), nil
	}
	// The unit's ProtectProc hides the processes of other users, but not their sockets. The protocol
	// stands in the place of a raw socket's port.
	const vrrp = 112
	sockets, _ := m.serverSockets("raw") // some sandboxes lack this table
	if !slices.ContainsFunc(sockets, func(s netip.AddrPort) bool { return s.Port() == vrrp }) {
		return nil, nil
	}
	return keepalivedProblem("keepalived or another VRRP daemon runs on this machine, too"), nil
}

func keepalivedProblem(text string) []facts.Problem {
	return []facts.Problem{{
		Text: text,
		Why:  "it may take the addresses that pen holds, or send clients elsewhere",
		Fix:  "systemctl disable --now keepalived",
	}}
}

// sharesNetwork reports whether the process with this directory in /proc still runs, and in pen's
// network namespace. Its link ns/net may be read only by whoever may trace it. But each namespace
// also has its own files under net, which everybody can see. Namespaces belong to threads.
func (m *machine) sharesNetwork(dir string) bool {
	own, ownErr := os.Stat(m.proc + "/thread-self/net/dev")
	its, err := os.Stat(dir + "/net/dev")
	return ownErr == nil && err == nil && os.SameFile(own, its)
}

// ipvsTakesClients finds IPVS services on pen's ports, left by keepalived or ipvsadm.
func ipvsTakesClients(m *machine) ([]facts.Problem, error) {
	text, err := m.read("net/ip_vs")
	if err != nil {
		return nil, nil //nolint:nilerr // this kernel has no such thing
	}
	listeners, err := m.listeners()
	if err != nil {
		return nil, err
	}
	var ports []vip.Port
	for _, l := range listeners {
		ports = append(ports, l.Port)
	}
	return ipvsConflicts(text, ports), nil
}

// ipvsConflicts finds ports of ours among the services of IPVS, as /proc/net/ip_vs has them.
func ipvsConflicts(table string, ports []vip.Port) (all []facts.Problem) {
	for line := range strings.Lines(table) {
		f := strings.Fields(line)
		if len(f) < 2 || f[0] != "TCP" && f[0] != "UDP" {
			continue
		}
		host, port, _ := strings.Cut(f[1], ":")
		b, err := hex.DecodeString(host + port)
		if err != nil || len(b) != 6 {
			continue // IPv6 and marks
		}
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte(b)), binary.BigEndian.Uint16(b[4:]))
		if !slices.Contains(ports, vip.Port{Addr: at.Addr(), Port: at.Port(), UDP: f[0] == "UDP"}) {
			continue
		}
		all = append(all, facts.Problem{
			Text: fmt.Sprintf("the kernel's own balancer (IPVS) has %s port %s", strings.ToLower(f[0]), at),
			Why:  "IPVS forwards these clients before pen sees them",
			Fix:  fmt.Sprintf("ipvsadm -D -%c %s", f[0][0]|0x20, at),
		})
	}
	return all
}
