//go:build linux

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// on runs a line of shell on a node.
func on(t testing.TB, n *lab.Node, line string) {
	t.Helper()
	if out, err := n.Run(t.Context(), "sh", "-c", line); err != nil {
		t.Fatalf("%s: %s: %v\n%s", n.Name, line, err, out)
	}
}

const nothingToMend = `^nothing to mend: \d+ checks on pen1, pen2, pen3\n$`

func (s *suite) doctorFinds(t testing.TB, what, want string) {
	t.Helper()
	got := ""
	poll.Expect(t, rig.Patience, func() bool {
		got, _ = s.Ask(t.Context(), s.Nodes[0], "doctor") // the exit status is not 0 when something is found
		return regexp.MustCompile(want).MatchString(got)
	}, func() string { return fmt.Sprintf("%s: the doctor says\n%s\nwant\n%s", what, got, want) })
}

// Whoever is asked finds what is wrong on the network of any node and between them, and says what
// mends it.
func TestDoctorFindsWhatIsWrongInTheNetwork(t *testing.T) {
	s := begin(t)
	other := s.Nodes[1]
	s.doctorFinds(t, "a cluster that is well", nothingToMend)
	for _, c := range []struct{ name, make, undo, want string }{
		{
			"a firewall that accepts some things",
			"nft 'add table inet fw; add chain inet fw in { type filter hook input priority 0; policy drop; }; add rule inet fw in iif lo accept; " +
				"add rule inet fw in ct state vmap { established : accept, related : accept }; add rule inet fw in meta l4proto { tcp, udp } th dport 7950 accept; add rule inet fw in tcp dport 22-79 accept'",
			"nft delete table inet fw",
			`pen2: the firewall drops traffic to tcp port 80 of 10.0.0.10 \(chain inet fw in\)\n  why:  .*\n  mend: nft insert rule inet fw in tcp dport 80 accept`,
		},
		{"two interfaces in a subnet", "ip addr add 10.0.0.99/24 dev eth1", "ip addr del 10.0.0.99/24 dev eth1", `pen2: eth0 and eth1 are both in the subnet of 10.0.0.10\n`},
		{"no route", "ip route show | grep via > routes; while read r; do ip route del $r; done < routes", "while read r; do ip route add $r; done < routes", `pen2: no route leads beyond the subnets of this machine\n`},
		{"an MTU", "ip link set dev eth0 mtu 1400", "ip link set dev eth0 mtu 1500", `pen2: the interface of 10.0.0.10 has MTU 1400, and on pen1 1500\n`},
		{
			"a port of UDP", "nft 'add table inet fw; add chain inet fw in { type filter hook input priority 0; }; add rule inet fw in udp dport 7950 drop'",
			"nft delete table inet fw", `pen1: pen2 does not answer at udp port 7950\n(.*\n)*pen2: the firewall drops traffic to udp port 7950 of 10.0.0.12`,
		},
		{"few files", "prlimit --nofile=1000: --pid $PEN", "prlimit --nofile=$(ulimit -Hn): --pid $PEN", `pen2: pen may open 1000 files, which is enough for \d+ connections\n`},
	} {
		pen := fmt.Sprintf("PEN=%d; ", s.Pen(other).Pid)
		on(t, other, pen+c.make)
		s.doctorFinds(t, c.name, c.want)
		on(t, other, pen+c.undo)
	}
	on(t, other, "echo 1 > /proc/sys/net/ipv4/conf/eth0/rp_filter; ip route add 203.0.113.0/24 via 10.0.1.1 dev eth1")
	s.doctorFinds(t, "a strict reverse path that harms nobody", nothingToMend)
	on(t, s.Nodes[0], "ip addr add 203.0.113.9/32 dev eth0; ip route add 10.0.0.12/32 dev eth0 src 203.0.113.9; bash -c 'echo > /dev/udp/10.0.0.12/9'; ip route del 10.0.0.12/32; ip addr del 203.0.113.9/32 dev eth0")
	s.doctorFinds(t, "a strict reverse path", `pen2: rp_filter is strict on eth0, and the route to 203.0.113.0/24 leads over eth1\n`)
	on(t, other, "echo 0 > /proc/sys/net/ipv4/conf/eth0/rp_filter; ip route del 203.0.113.0/24")
	must(t, s.LimitARP(other, 2))
	s.doctorFinds(t, "a switch that limits ARP", `pen2: pen[13] hears [0-3] of 4 announcements of this node`)
	must(t, s.Unlimit())
	must(t, s.CutPort(lab.Side{Nodes: s.Nodes[1:2]}, lab.Side{Nodes: s.Nodes[2:]}))
	s.doctorFinds(t, "a port that is closed between two nodes", `pen2: pen3 is not reached at tcp port 7950: (.*\n)*pen3: pen2 is not reached at tcp port 7950: .*\n.*\n  mend: if pen2 is off or`)
	must(t, s.Heal())
	s.doctorFinds(t, "all is mended", nothingToMend)
}

// So it finds what the nodes should have in common, and what is wrong from the start.
func TestDoctorFindsWhatIsWrongWithFiles(t *testing.T) {
	cert := certificate(t)
	s := prepare(t, "no hash", "vip 10.0.0.20/20", "server 7 address fd00::7 port 80", "service tls listen 443", "service tls ssl_certificate "+cert, "service tls server 0 address 10.0.1.1 port 80")
	if long { // the program is built anew
		s.Install(s.Nodes[1], settable(t))
		must(t, s.Nodes[1].SetClock(time.Minute))
	}
	file := filepath.Join(s.Nodes[2].Dir, "pen.cfg")
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, append(text, "timeout 7\n"...), 0o644))
	must(t, s.Start(s.Nodes...))
	s.well(t)
	for _, want := range []string{
		`pen3: has a configuration file that differs from that of pen1\n(.*\n)  mend: penctl cluster diff pen3`,
		`pen1, pen2, pen3: vip 10.0.0.20/20 does not fit the subnet of eth0, which is 10.0.0.0/24\n`,
		`pen1, pen2, pen3: server 7 of the service \(fd00::7\) is an IPv6 address, but IPv6 is disabled on all\n`,
		`pen1, pen2, pen3: the certificate in ` + cert + ` expires in 23 hours\n`,
	} {
		s.doctorFinds(t, "files", want)
	}
	if long {
		s.doctorFinds(t, "a clock", `pen2: its clock is 1m0s ahead of that of pen1\n`)
	}
	rig.Need(t, exists("/usr/sbin/keepalived"), "keepalived")
	conf := filepath.Join(s.Nodes[1].Dir, "keepalived.conf")
	must(t, os.WriteFile(conf, []byte("global_defs {\n router_id "+lab.VIP.String()+"\n}\n"), 0o644))
	_, err = s.Nodes[1].Start("/usr/sbin/keepalived", "--dont-fork", "--vrrp", "--use-file", conf, "--pid", conf+".pid", "--vrrp_pid", conf+".vrrp")
	must(t, err)
	s.doctorFinds(t, "keepalived", `pen2: keepalived runs on this machine, too \(process \d+\)\n(.*\n)  mend: systemctl disable --now keepalived`)

	key, err := s.Nodes[2].Run(context.Background(), filepath.Join(rig.Bin(t), "pen"), "--genkey")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(s.Nodes[2].Dir, "cluster.key"), []byte(key), 0o600))
	s.Pen(s.Nodes[2]).Signal(syscall.SIGTERM)
	if _, ended := s.Pen(s.Nodes[2]).Wait(rig.Patience); !ended {
		t.Fatal("pen does not end")
	}
	must(t, s.Start(s.Nodes[2]))
	s.doctorFinds(t, "a key", `pen3: is refused: wrong key, which differs from that of pen1\n(.*\n)  mend: on pen1: scp cluster.key root@10.0.0.13:cluster.key`)
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

func TestDoctorFindsFilesThatWereNotReloaded(t *testing.T) {
	s := begin(t)
	s.ask(t, s.Nodes[0], "timeout", "9")
	s.doctorFinds(t, "a change by a command", nothingToMend)
	for _, n := range s.Nodes {
		on(t, n, "echo idle_timeout 77 >>"+filepath.Join(n.Dir, "pen.cfg"))
	}
	s.doctorFinds(t, "edited files", `has changes that are not in force\n.*\n  mend: penctl reload check`)
	for _, n := range s.Nodes {
		s.ask(t, n, "reload")
	}
	s.doctorFinds(t, "reloaded files", nothingToMend)
}
