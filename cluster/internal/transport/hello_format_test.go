package transport

import (
	flags "flag"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/ident"
)

var update = flags.Bool("update", false, "write what is missing in testdata/format; what is there stays")

// golden returns what a file of a format held when it was made. Files are only
// added: they are what programs of that version send, or have left on disks.
func golden(t *testing.T, name string, now []byte) []byte {
	t.Helper()
	path := filepath.Join("testdata", "format", name)
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) && *update {
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, now, 0o644))
		return now
	}
	must(t, err)
	return b
}

func goldenHello() Hello {
	return Hello{
		Min: 1, Max: 2, Cluster: "shop", Formation: ident.ID{1}, Generation: 2, Node: ident.ID{3}, Boot: ident.ID{4}, Name: "lb1", Addr: netip.MustParseAddrPort("10.0.0.2:7950"), Purpose: PurposeBootstrap,
		Heartbeat: 200 * time.Millisecond, Priority: -7, Witness: true, StateVersion: 2, Level: 1,
	}
}

// TestHelloFormatStays: what later
// versions append is passed over, and those with no protocol in common tell so.
func TestHelloFormatStays(t *testing.T) {
	h := goldenHello()
	now := h.appendTo(nil)
	if kept := golden(t, "hello-2.bin", now); string(kept) != string(now) {
		t.Errorf("%x is said now, and was %x", now, kept)
	}
	if got, err := decodeHello(append(now, "of a later version"...)); err != nil || !reflect.DeepEqual(got, h) {
		t.Errorf("with more in it: %+v, %v", got, err)
	}
	later := h
	later.Min, later.Max = 9, 11
	if r := h.CheckCompatible(later); r == nil || r.Error() != "refused: incompatible version: ours 1 to 2, theirs 9 to 11" {
		t.Errorf("later protocols: %v", r)
	}
	later = h
	later.Node, later.Boot, later.StateVersion, later.Level = ident.ID{5}, ident.ID{6}, 9, 9
	if r := h.CheckCompatible(later); r == nil || r.Reason != OtherVersion || !strings.Contains(r.Detail, "9") {
		t.Errorf("a later level: %v", r)
	}
}
