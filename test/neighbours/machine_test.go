//go:build linux

package neighbours

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/test/lib/lab"
)

// privateFiles keeps what the programs write from the real machine, and hides its daemons from them.
// With a read-only /sys, network managers do not wait for udev.
const privateFiles = `
mount -n -t tmpfs -o mode=755 none /run
mount -t sysfs -o ro none /sys
for dir in etc usr; do
	mkdir -p /run/upper/$dir /run/work/$dir
	mount -t overlay -o lowerdir=${1:+$1/$dir:}/$dir,upperdir=/run/upper/$dir,workdir=/run/work/$dir none /$dir
done
for dir in /var/lib /var/log; do mount -t tmpfs -o mode=755 none $dir; done
rm -f /etc/resolv.conf /etc/machine-id
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
`

// prelude has the functions that all scripts can use.
const prelude = `
export PATH=/usr/sbin:/usr/bin HOME=/run LC_ALL=C.UTF-8
await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }
daemon() { "$@" >>daemon.log 2>&1 & echo $! >daemon.pid; }
quit() { kill $(cat daemon.pid); await test ! -e /proc/$(cat daemon.pid)/exe; }
bus() {
	mkdir /run/dbus
	echo '<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen>
		<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/>
		<allow receive_sender="*"/></policy></busconfig>' >bus.conf
	dbus-daemon --config-file=bus.conf --fork
}
# Puts the bridge edge on eth0. It stands for a switch with tags or several ports, which the lab lacks.
edge() {
	ip link add edge up type bridge mcast_snooping 0
	ip link set eth0 address 02:00:0a:00:07:0b master edge
	echo 8 >/proc/sys/net/ipv4/conf/edge/arp_ignore
}
# Moves the machine's addresses from eth0 to the interface lan.
move() {
	ip addr flush dev eth0
	echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6
	echo 0 | tee /proc/sys/net/ipv6/conf/lan/accept_dad >/proc/sys/net/ipv6/conf/lan/disable_ipv6
	ip link set lan address 02:00:0a:00:00:0b up
	ip addr add 10.0.0.11/24 dev lan
	ip addr add fd00:0:0:a::11/64 dev lan
	ip route add default via 10.0.0.100
	ip route add default via fe80::1 dev lan
}
`

// kernelState prints what must be the same on both machines. Of routing rules only the order counts,
// because the kernel numbers a new rule after those that exist at that moment.
const kernelState = `
ip -o addr | cut -d ' ' -f 2- | sort
for family in -4 -6; do
	ip $family route show table all | sort
	ip $family rule | cut -f 2-
done
nft list tables 2>/dev/null | sort | while read -r table; do nft --stateless list $table 2>/dev/null; done
tc qdisc show
grep -r . /proc/sys/net/ipv4/conf /proc/sys/net/ipv?/ip_nonlocal_bind | sort
`

// A machine is the first node of a lab of its own, with private files.
type machine struct {
	*lab.Node
	lab *lab.Lab
	t   *testing.T
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newMachine(t *testing.T, nodes int) machine {
	l, err := lab.New(lab.Config{Nodes: nodes, Servers: 1})
	must(t, err)
	t.Cleanup(func() { must(t, l.Close()) })
	must(t, l.Dual())
	for _, n := range l.Nodes {
		must(t, n.Host().IP("route add default via 10.0.0.100\nroute add default via fe80::1 dev eth0"))
	}
	m := machine{l.Nodes[0], l, t}
	must(t, m.Host().Do(func() error { return unix.Unshare(unix.CLONE_NEWNS) }))
	must(t, m.Host().Do(func() error { return unix.Mount("none", "/", "", unix.MS_REC|unix.MS_PRIVATE, "") }))
	must(t, m.Host().Feed(privateFiles, "sh", "-es", *unpacked))
	return m
}

// sh returns the output of a script, which must succeed.
func (m machine) sh(script string) string {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	out, err := m.Run(ctx, "sh", "-ec", prelude+script)
	if err != nil {
		log, _ := m.Run(m.t.Context(), "tail", "-n", "30", "daemon.log")
		m.t.Fatalf("in a lab of %d nodes: %s\n%s", len(m.lab.Nodes), strings.Replace(err.Error(), prelude, "", 1), log)
	}
	return out
}

// plainAddresses adds ("replace") or deletes the virtual addresses as a plain /32 and /128.
func (m machine) plainAddresses(verb string) {
	m.sh(fmt.Sprintf(`link=$(ip -o addr show to %s | cut -d ' ' -f 2)
		ip addr %s %s/32 dev $link; ip addr %[2]s %[4]s/128 dev $link nodad preferred_lft 0`, m.Addr, verb, lab.VIP, lab.VIP6))
}
