package kernelpath

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// keep leaves the machine's thread with only these capabilities in effect.
func (m *machine) keep(capabilities ...int) {
	m.do(func() error {
		header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
		err := unix.Capget(&header, &sets[0])
		sets[0].Effective, sets[1].Effective = 0, 0
		for _, c := range capabilities {
			sets[c/32].Effective |= 1 << (c % 32)
		}
		return errors.Join(err, unix.Capset(&header, &sets[0]))
	})
}

func TestWorksWithFewCapabilities(t *testing.T) {
	m := newMachine(t)
	m.run("ip link set lo up")
	m.keep(unix.CAP_BPF, unix.CAP_PERFMON, unix.CAP_NET_ADMIN, unix.CAP_NET_RAW)
	p, j := load(m, 1, 1, 1), manyJoined(1)[0]

	m.keep(unix.CAP_NET_ADMIN)
	m.do(func() error {
		defer p.Remove(j)
		return errors.Join(p.Install(j), p.Reset(j)) // into the loopback interface of this namespace
	})
	m.do(func() error {
		if _, err := Load(1); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "CAP_BPF") {
			t.Errorf("Load without capabilities: got %v", err)
		}
		return nil
	})
}
