package preflight

import (
	"net/netip"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pen/internal/config"
	"pen/test/lib/tier"
	"pen/vip"
)

func TestTheRoutersAddressAsVIPIsRefused(t *testing.T) {
	tier.NeedRoot(t)
	tier.NeedProgram(t, "ip")
	runtime.LockOSThread() // never unlocked, so the thread and its namespace end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs a network namespace: %v", err)
	}
	const network = `ip link add eth0 type veth peer name eth1
		ip link set eth0 up
		ip link set eth1 up
		ip address add 10.0.0.11/24 dev eth0
		ip address add fd00::11/64 dev eth0 nodad
		ip route add default via 10.0.0.1
		ip route add default via fd00::1
		ip route add 10.9.0.0/16 via 10.0.0.2`
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", network).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	l := &config.Local{}
	l.Cluster = "shop"
	l.Peers = []config.Peer{{Addr: netip.MustParseAddrPort("10.0.0.11:7950")}}
	for _, text := range []string{"10.0.0.10/24", "10.0.0.1/24", "10.0.0.2/24", "fd00::1/64", "fd00::10/64"} {
		l.VIPs = append(l.VIPs, config.VIP{Prefix: netip.MustParsePrefix(text)})
	}
	machine := Machine{Addresses: func(*config.Local) (addresses vip.Config, gateway vip.Gateway) { return addresses, gateway }}

	var got []int
	for _, p := range networkFaults(&subject{Machine: machine, local: l}) {
		if p.Strict && strings.Contains(p.Err.Error(), "default router") {
			got = append(got, p.Index)
		}
	}
	if want := []int{1, 3}; !slices.Equal(got, want) {
		t.Errorf("got faults about the addresses %v, want %v", got, want)
	}
}
