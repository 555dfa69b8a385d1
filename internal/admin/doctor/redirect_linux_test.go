package doctor

import (
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"pen/internal/config"
	"pen/test/tier"
)

func TestRedirectsThatMissTheirProgram(t *testing.T) {
	tier.NeedRoot(t)
	tier.NeedProgram(t, "nft")
	tier.NeedProgram(t, "iptables-nft")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	run := func(script string) {
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run("ip link add eth0 up type veth peer eth1; ip link set eth1 up; ip addr add 10.0.0.1/24 dev eth0; ip addr add 10.1.0.1/24 dev eth1")
	m := newMachine(&config.Local{}, nil)
	m.proc, m.local.VIPs = "/proc/thread-self", []config.VIP{{Prefix: netip.MustParsePrefix("10.0.0.10/24")}}
	const nft = "nft 'table inet t { chain web { tcp dport 80 redirect to 8080; }; chain p { type nat hook prerouting priority 0; jump web; }; }'"
	for _, c := range []struct {
		rules, listen string
		want          int
	}{
		{nft, "10.0.0.1:8080", 1},
		{nft, "0.0.0.0:8080", 0},
		{nft, "10.0.0.1:8081", 0},
		{nft, "10.1.0.1:8080", 0},
		{"iptables-nft -t nat -A PREROUTING -p tcp -j REDIRECT --to-ports 8080", "10.0.0.1:8080", 1},
		{"iptables-nft -t nat -A OUTPUT -p tcp -j REDIRECT --to-ports 8080", "10.0.0.1:8080", 0},
	} {
		run("nft flush ruleset; " + c.rules)
		l, err := net.Listen("tcp4", c.listen)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := redirectMissesProgram(m); err != nil || len(got) != c.want {
			t.Errorf("%s, a program on %s: got %v, %v; want %d findings", c.rules, c.listen, got, err, c.want)
		}
		l.Close()
	}
}
