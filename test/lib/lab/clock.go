//go:build linux

package lab

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// All of a machine has one wall clock: there is no namespace for it, and a program
// that is linked statically asks the kernel without a library that one could replace.
// So a program whose clock can be set is built with another time.Now: it adds the
// seconds that a file in its directory has. The monotonic clock is the kernel's.

// clockFile is that file: eight bytes in the order of the machine.
const clockFile = "clock"

// The file is mapped at the start: timers ask for the time where nothing can be read.
const clockSource = `package time

import (
	"sync/atomic"
	"syscall"
	"unsafe"
)

var ahead = mapClock()

func mapClock() *atomic.Int64 {
	fd, err := syscall.Open("` + clockFile + `", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return new(atomic.Int64)
	}
	defer syscall.Close(fd)
	b, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return new(atomic.Int64)
	}
	return (*atomic.Int64)(unsafe.Pointer(&b[0]))
}
`

// BuildWithClock runs go build with these arguments, so that SetClock works for the programs.
func BuildWithClock(ctx context.Context, args ...string) error {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env GOROOT: %w", err)
	}
	dir, err := os.MkdirTemp("", "pen-clock-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// Go refuses an overlay below the module cache, where it keeps a downloaded toolchain.
	link := filepath.Join(dir, "goroot")
	if err := os.Symlink(strings.TrimSpace(string(root)), link); err != nil {
		return err
	}
	overlay, err := clockOverlay(dir, link)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(link, "bin", "go"), append([]string{"build", "-trimpath", overlay}, args...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOROOT="+link, "GOTOOLCHAIN=local")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build with a settable clock: %w\n%s", err, out)
	}
	return nil
}

// clockOverlay writes the changed package time into dir, and returns the argument for go build.
func clockOverlay(dir, goroot string) (arg string, err error) {
	std := filepath.Join(goroot, "src", "time")
	text, err := os.ReadFile(filepath.Join(std, "time.go"))
	if err != nil {
		return "", err
	}
	asks := []byte("\tsec, nsec, mono := runtimeNow()\n")
	if bytes.Count(text, asks) != 1 {
		return "", errors.New("time.Now of this Go is another one than the lab knows")
	}
	replace := map[string]string{}
	for name, text := range map[string][]byte{
		"time.go":  bytes.Replace(text, asks, append(asks, "\tsec += ahead.Load()\n"...), 1),
		"ahead.go": []byte(clockSource),
	} {
		replace[filepath.Join(std, name)] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return "-overlay=" + path, os.WriteFile(path, list, 0o644)
}

// SetClock sets the wall clock of the node's programs, which were built for that, so
// much ahead of the machine's, in seconds. It is called before they start, too.
func (n *Node) SetClock(ahead time.Duration) error {
	f, err := os.OpenFile(filepath.Join(n.Dir, clockFile), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(ahead/time.Second)), 0)
	return errors.Join(err, f.Close())
}
