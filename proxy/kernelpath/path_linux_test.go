package kernelpath

import (
	"errors"
	"strings"
	"testing"
	"unsafe"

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
		return errors.Join(p.Verify(), p.Install(j), p.Reset(j)) // into the loopback interface of this namespace
	})
	m.do(func() error {
		if _, err := Load(1); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "CAP_BPF") {
			t.Errorf("Load without capabilities: got %v", err)
		}
		return nil
	})
}

// A seccomp filter on one thread stands in for a kernel before 5.19, which refuses every bpf(2) call.
func TestRefusedTableIsExplained(t *testing.T) {
	m := newMachine(t)
	p := load(m, 1, 1, 1)
	m.do(func() error {
		filter := []unix.SockFilter{
			{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
			{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_BPF, Jf: 1},
			{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
			{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
		}
		program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
			return errno
		}
		if err := p.Verify(); !errors.Is(err, unix.EPERM) || !strings.Contains(err.Error(), "Linux 5.19") {
			t.Errorf("got %v, want the kernel that is needed", err)
		}
		return nil
	})
}
