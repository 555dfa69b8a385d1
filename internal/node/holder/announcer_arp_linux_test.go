package holder

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/tier"
	"pen/vip"
)

func TestMain(m *testing.M) {
	if vip.IsGuard() {
		os.Exit(vip.RunGuard())
	}
	os.Exit(m.Run())
}

// inOwnNetwork reports whether this process has a network namespace of its own, with eth0 in
// 10.0.0.0/24 and a default router that does not exist. If not, it runs the test in such a process.
func inOwnNetwork(t *testing.T) bool {
	const env = "PEN_TEST_OWN_NETWORK"
	const network = `ip link add eth0 type veth peer name eth1
		ip link set eth0 up
		ip link set eth1 up
		ip address add 10.0.0.2/24 dev eth0
		ip route add default via 10.0.0.1
		exec "$@"`
	if os.Getenv(env) != "" {
		return true
	}
	tier.NeedRoot(t)
	tier.NeedProgram(t, "ip")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", network, "sh", self, "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), env+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skipf("needs a network namespace: %v", err)
	}
	if err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	return false
}

// runARP runs the Announcer of one address until the test ends, and has both its watches ask the gateway.
func runARP(t *testing.T, gateway vip.Gateway) arp {
	cfg := vip.Config{Addresses: vips("10.0.0.10/24"), Name: "test", FenceTimeout: beat}
	announcer, err := ARP(cfg, gateway, netip.MustParseAddr("10.0.0.2"))
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { announcer.Run(t.Context()) })
	t.Cleanup(running.Wait)
	a := announcer.(arp)
	a.FallbackProbe().SetTasks(vip.ProbeTasks{Gateway: true})
	a.Neighbours().SetTasks(vip.ProbeTasks{Gateway: true})
	return a
}

// `cluster` warns of it, since the pair would not fail over.
func TestARPReportsASilentGateway(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	a := runARP(t, vip.Gateway{})
	const want = "no answer from"
	poll.Until(t, 30*time.Second,
		func() bool { return strings.HasPrefix(a.KernelState().GatewayErr, want) },
		func() string { return "got " + a.KernelState().GatewayErr + ", want " + want })
}

// A holder that is cut off from its clients must notice that, whatever fallback is told to assume.
func TestGatewayNoneAppliesOnlyToFallback(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	a := runARP(t, vip.Gateway{None: true})
	if got := a.FallbackProbe().Result(); !got.Gateway {
		t.Errorf("for fallback: got %+v, want the gateway to count as answering", got)
	}
	const want = "10.0.0.1"
	poll.Until(t, 30*time.Second,
		func() bool { return strings.Contains(a.Neighbours().Result().Asked, want) },
		func() string { return "the monitor asks " + a.Neighbours().Result().Asked + ", want " + want })
	if got := a.Neighbours().Result(); got.Gateway {
		t.Errorf("for the monitor: got %+v, want a silent gateway", got)
	}
}
