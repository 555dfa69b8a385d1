//go:build linux

package guest

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const (
	// The addresses of the test and of the guest are also in testdata/etc.
	hostAddr  = "10.0.0.1"
	guestAddr = "10.0.0.11"
	shellAddr = guestAddr + ":2323"

	// patience bounds every wait for the guest, including a boot on a busy machine.
	patience = 10 * time.Minute
)

// A machine is a guest with a disk of its own.
type machine struct {
	t       *testing.T
	dir     string
	options string // of the kernel
	qemu    *rig.Process
}

// newMachine connects a new guest to the test's network namespace, and boots it.
func newMachine(t *testing.T, options string) *machine {
	m := &machine{t: t, dir: t.TempDir(), options: options}
	onHost(t, "cp", "--sparse=always", filepath.Join(*image, "disk"), m.dir)
	onHost(t, "ip", "tuntap", "add", "tap0", "mode", "tap")
	t.Cleanup(func() { onHost(t, "ip", "link", "delete", "tap0") })
	onHost(t, "ip", "address", "add", hostAddr+"/24", "dev", "tap0")
	onHost(t, "ip", "link", "set", "tap0", "up")
	m.boot()
	return m
}

func onHost(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
}

// boot switches the machine on, and returns when it takes commands.
func (m *machine) boot() {
	m.t.Helper()
	// This turns off what only costs time under emulation, including the search for hardware.
	const lean = "mitigations=off highres=off tsc=reliable cryptomgr.notests modules_load=virtio_net,virtio_rng " +
		"systemd.mask=systemd-udev-trigger.service systemd.mask=getty.target systemd.mask=timers.target"
	options := "console=ttyS0 quiet panic=-1 net.ifnames=0 " + lean + " " + m.options
	// Not KVM: inside a virtual machine, it can accept a guest that then never boots.
	cmd := exec.Command("qemu-system-x86_64", "-accel", "tcg", "-m", "1G",
		"-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio", "-device", "virtio-rng-pci",
		"-kernel", filepath.Join(*image, "kernel"), "-initrd", filepath.Join(*image, "initrd"), "-append", options,
		"-drive", "file=disk,format=raw,if=virtio",
		"-netdev", "tap,id=net,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=net,romfile=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	m.qemu = rig.StartCmd(m.t, m.dir, cmd)
	m.await("boot", func() error {
		_, err := m.try("true")
		return err
	})
}

// reboot lets systemd shut the machine down, and boots it again.
func (m *machine) reboot() {
	m.t.Helper()
	m.try("systemctl reboot") // the shell may end before it replies
	if _, exited := m.qemu.Wait(patience); !exited {
		m.t.Fatalf("the guest does not shut down; its console:\n%s", m.qemu.Stdout())
	}
	m.boot()
}

// cutPower loses whatever the guest's kernel has not written to the disk, and boots it again.
func (m *machine) cutPower() {
	m.t.Helper()
	m.qemu.Kill()
	m.boot()
}

// await repeats attempt until it succeeds.
func (m *machine) await(what string, attempt func() error) {
	m.t.Helper()
	var err error
	report := func() string {
		return fmt.Sprintf("%s: %v\n%s%s\n%s", what, err, m.qemu.Stderr(), m.qemu.Stdout(), m.journal())
	}
	poll.Until(m.t, patience, func() bool {
		err = attempt()
		return err == nil || m.qemu.Exited()
	}, report, poll.Every(time.Second))
	if err != nil {
		m.t.Fatal(report())
	}
}

// journal returns the end of pen's log, if the guest responds.
func (m *machine) journal() string {
	out, _ := m.try("journalctl --unit pen --lines 20")
	return out
}

// try runs shell commands as root until one fails, and returns their output.
func (m *machine) try(script string) (string, error) {
	c, err := rig.Dial("", shellAddr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	fmt.Fprintf(c, "(set -e\n%s\n) </dev/null 2>&1; echo status $?\n", script)
	reply, err := c.Rest()
	out, ok := strings.CutSuffix(reply, "status 0\n")
	if err == nil && !ok {
		err = fmt.Errorf("%s:\n%s", script, reply)
	}
	return strings.TrimSpace(out), err
}

// run is try for commands that must succeed.
func (m *machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.t.Fatalf("%v\n%s", err, m.journal())
	}
	return out
}
