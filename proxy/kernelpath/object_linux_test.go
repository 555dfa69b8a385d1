package kernelpath

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"

	"pen/test/lib/tier"
)

func TestObjectMatchesItsSource(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"clang-14", "llvm-strip-14"} {
		_, err := exec.LookPath(program)
		tier.Need(t, err == nil, program)
	}
	_, err := os.Stat("/usr/include/bpf/bpf_helpers.h")
	tier.Need(t, err == nil, "libbpf-dev")
	_, err = os.ReadFile("bpf/translate.c") // so that a change of it invalidates the cached result
	must(t, err)

	file := filepath.Join(t.TempDir(), "translate.o")
	if out, err := exec.Command("bpf/compile", file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if fresh, err := os.ReadFile(file); err != nil || !bytes.Equal(fresh, object) {
		t.Errorf("bpf/translate.o is out of date (%v): run go generate ./proxy/kernelpath", err)
	}
}

func TestStructuresMatchTheObject(t *testing.T) {
	spec, err := ebpf.LoadCollectionSpecFromReader(bytes.NewReader(object))
	must(t, err)
	for _, ours := range []reflect.Type{reflect.TypeFor[key](), reflect.TypeFor[entry](), reflect.TypeFor[control]()} {
		var theirs *btf.Struct
		must(t, spec.Types.TypeByName(ours.Name(), &theirs))
		if len(theirs.Members) != ours.NumField() || uintptr(theirs.Size) != ours.Size() {
			t.Fatalf("%s has %d fields and %d bytes in C", ours, len(theirs.Members), theirs.Size)
		}
		for i, m := range theirs.Members {
			if f := ours.Field(i); !strings.EqualFold(f.Name, strings.ReplaceAll(m.Name, "_", "")) || f.Offset != uintptr(m.Offset.Bytes()) {
				t.Errorf("%s.%s is at %d, but C has %s at %d", ours, f.Name, f.Offset, m.Name, m.Offset.Bytes())
			}
		}
	}
}
