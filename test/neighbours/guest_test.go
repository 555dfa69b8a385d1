//go:build linux

package neighbours

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// debianKernel is where .ci/peers unpacks Debian's kernel package.
const debianKernel = "/opt/pen-kernel"

// TestOnDebianKernel runs the slow rows that need a type of interface in an emulated machine, because
// the host's kernel may lack that type.
func TestOnDebianKernel(t *testing.T) {
	if *unpacked == "" || runtime.GOARCH != "amd64" {
		t.Skip("only with -unpacked, and only on amd64")
	}
	for _, program := range []string{"qemu-system-x86_64", "busybox", "cpio", "dash", "hostname", "ip", "nft", "tc"} {
		tier.NeedProgram(t, program)
	}
	_, err := os.Stat(debianKernel)
	tier.Need(t, err == nil, "Debian's kernel in "+debianKernel)

	test := filepath.Join(t.TempDir(), "neighbours")
	build := exec.Command("go", "test", "-c", "-trimpath", "-vet=off", "-race=false", "-ldflags=-s -w", "-o", test, ".")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	bin := rig.ChosenBin(t, *otherPen)
	for _, r := range rows {
		if !r.slow || r.linkType == "" {
			continue
		}
		t.Run(r.name, func(t *testing.T) {
			name := strings.ReplaceAll(r.name, " ", "_")
			command := "neighbours -test.v -test.run '^TestNeighbours$/^" + regexp.QuoteMeta(name) + "$' -pen /usr/sbin -unpacked /empty"
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
			defer cancel()
			boot := exec.CommandContext(ctx, "./boot", debianKernel, t.TempDir(), command, test, bin+"/pen", bin+"/penctl")
			out, err := boot.CombinedOutput()
			if err != nil || !bytes.Contains(out, []byte("--- PASS: TestNeighbours/"+name+" ")) {
				t.Errorf("the row did not pass: %v\n%s", err, out)
			}
		})
	}
}
