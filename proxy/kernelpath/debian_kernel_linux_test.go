package kernelpath

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"pen/test/lib/tier"
)

// debianKernel is where .ci/peers unpacks Debian's kernel package.
const debianKernel = "/opt/pen-kernel"

// onDebianKernel are the tests that run there: enough to take each path through the programs, in the
// time that an emulated machine allows.
const onDebianKernel = "Model|TooBig|WithFewCapabilities|TestPathShrinks/merged/IPv4|TestPathShrinks/partial/IPv6|" +
	"TestUnlikePeers/^(loss|client_without_timestamps)$|TestResetReachesBothPeers/inherited/IPv4"

func TestDebianKernel(t *testing.T) {
	if testing.Short() || runtime.GOARCH != "amd64" {
		t.Skip("long, and only for amd64")
	}
	for _, program := range []string{"qemu-system-x86_64", "busybox", "cpio", "ip", "tc", "ethtool"} {
		_, err := exec.LookPath(program)
		tier.Need(t, err == nil, program)
	}
	_, err := os.Stat(debianKernel)
	tier.Need(t, err == nil, "Debian's kernel in "+debianKernel)

	// This binary may have been linked with the race detector's C library.
	dir := t.TempDir()
	build := exec.Command("go", "test", "-c", "-trimpath", "-vet=off", "-race=false", "-ldflags=-s -w", "-o", filepath.Join(dir, "test"), ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "testdata/boot", debianKernel, dir, onDebianKernel).CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !bytes.Contains(out, []byte("--- PASS: TestRandomFramesMatchTheModel")) || !bytes.Contains(out, []byte("exit status 0")) {
		t.Errorf("the tests did not pass: %v", err)
	}
}
