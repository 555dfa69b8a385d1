//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
	"pen/test/lib/streams"
)

// startThrough makes a shell script start pen on a node from now on. In it, $pen is the program, and
// "$@" are the options that follow `-f -u root`.
func (s *suite) startThrough(t *testing.T, n *lab.Node, script string) {
	t.Helper()
	dir := rig.Dir(t)
	must(t, rig.WriteProgram(filepath.Join(dir, "pen"), fmt.Appendf(nil, "#!/bin/sh\npen=%s; shift 3\n%s\n", rig.Pen(t), script)))
	s.Install(n, dir)
}

// startInChroots makes every node change its root directory and its user from now on.
func (s *suite) startInChroots(t *testing.T) {
	t.Helper()
	must(t, os.Chmod(s.Dir, 0o755))
	for _, n := range s.Nodes {
		s.startThrough(t, n, `mkdir -p jail/proc jail$PWD; chown -R nobody .
exec unshare -m sh -c 'mount --bind /proc jail/proc && mount --bind . jail$PWD && exec "$@"' - $pen -f -u nobody -j $PWD/jail "$@"`)
	}
}

func TestSurviveInAChroot(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, surviving("long", streams.PlainPort)...)
	s.startInChroots(t)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.streamsOutlive(t, lab.VIP, byKill, byTransfer)
}

// The three ways to run pen: as root, as another user after a start as root, and as the unit with its
// drop-in does. Only the second needs a restart for `survive`.
func TestSurviveIsTurnedOnByAReload(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, "service long", fmt.Sprint("listen ", streams.PlainPort), fmt.Sprint("server 0 address 10.0.1.1 port ", streams.PlainPort))
	root, dropped, unit := s.Nodes[0], s.Nodes[1], s.Nodes[2]
	must(t, os.Chmod(s.Dir, 0o755))
	const capabilities = "+net_admin,+net_raw,+net_bind_service,+bpf,+perfmon"
	s.startThrough(t, dropped, `chown -R 65534 .; exec $pen -f -u 65534 "$@"`)
	s.startThrough(t, unit, fmt.Sprintf(`chown -R 65534 .; exec setpriv --reuid 65534 --regid 65534 --clear-groups --inh-caps %[1]s --ambient-caps %[1]s $pen -f "$@"`, capabilities))
	must(t, s.Start(s.Nodes...))
	s.well(t)
	s.moveTo(root)
	set, n := s.openStreams(lab.VIP) // these come from the node's own address, and cannot be promoted
	s.writeFiles("survive")
	for _, node := range s.Nodes {
		if reply := s.ask(t, node, "reload"); strings.Contains(reply, "restart pen") != (node == dropped) {
			t.Errorf("%s replies %q", node.Name, reply)
		}
	}
	s.awaitStatus(t, root, rig.Patience, "promoted connections would be lost", fmt.Sprintf("0 of %d connections would survive", n), unit.Name+" could take")
	s.intact("after the reload", set)
	set.Close()

	byStop.do(t, s, dropped)()
	s.well(t)
	for _, node := range []*lab.Node{dropped, unit} {
		if status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Pen(node).Pid)); !strings.Contains(string(status), "CapPrm:\t00000000") {
			t.Errorf("%s has kept a capability above 31:\n%s", node.Name, status) // those for eBPF are 38 and 39
		}
	}
	set, n = s.openStreams(lab.VIP)
	for _, node := range []*lab.Node{dropped, unit} {
		s.awaitRecords(t, n, s.Nodes...)
		s.moveTo(node)
		s.intact("on "+node.Name, set)
	}
	s.outlive(t, byKill, n, func() error { return s.check(set).Err() })
}

// No node is worse than another then, so the addresses move as they do without `survive`.
func TestClusterThatCannotLoadTheKernelPathServes(t *testing.T) {
	rig.Slow(t)
	s := prepareSurvival(t, 3, surviving("long", streams.PlainPort)...)
	for _, n := range s.Nodes {
		s.startThrough(t, n, `exec setpriv --bounding-set -bpf,-perfmon,-sys_admin $pen -f -u root "$@"`)
	}
	must(t, s.Start(s.Nodes...))
	s.well(t)
	set, n := s.openStreams(lab.VIP)
	holder := s.holder(t)
	s.awaitStatus(t, holder, rig.Patience, fmt.Sprintf("0 of %d connections would survive", n), "needs CAP_BPF")
	s.moveTo(s.others(holder)[0])
	s.intact("after a transfer", set)
}
