package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/ownprocess"
	"pen/test/lib/tier"
)

func TestMain(m *testing.M) { os.Exit(ownprocess.Main(m)) }

// inOwnProcess is t.Parallel for a test that mostly waits. Leaks and processor time are
// counted for a whole process, so the test runs in another one. It reports whether this is
// that process; if not, the test is over.
func inOwnProcess(t *testing.T) bool {
	t.Helper()
	return inChild(t, 0)
}

// inOwnNetwork is inOwnProcess with a network namespace.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	if !inChild(t, syscall.CLONE_NEWNET) {
		return false
	}
	if err := loopbackUp(); err != nil {
		t.Fatal("loopback: ", err)
	}
	return true
}

func inChild(t *testing.T, namespaces uintptr) bool {
	t.Helper()
	const child = "PEN_TEST_CHILD"
	if os.Getenv(child) == t.Name() {
		return true
	}
	if namespaces != 0 {
		tier.NeedRoot(t)
	}
	t.Parallel()
	cmd := exec.Command(os.Args[0], "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$",
		"-test.v", "-test.parallel=8", "-test.timeout=5m", fmt.Sprint("-test.short=", testing.Short()))
	cmd.Env = append(os.Environ(), child+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces}
	out, err := cmd.CombinedOutput()
	switch {
	case errors.Is(err, syscall.EPERM) && os.Getenv("PEN_CI") != "1":
		t.Skip("needs root for a network of its own: ", err)
	case err == nil && bytes.Contains(out, []byte("--- SKIP: "+t.Name()+" ")):
		t.Skipf("%s", out)
	case err != nil || !bytes.Contains(out, []byte("--- PASS: "+t.Name()+" ")):
		t.Errorf("in its own process: %v\n%s", err, out)
	}
	return false
}
