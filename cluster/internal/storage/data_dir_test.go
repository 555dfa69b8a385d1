package storage

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"pen/cluster/internal/ident"
)

func TestMetadata(t *testing.T) {
	dir := t.TempDir()
	d, err := OpenDir(dir)
	must(t, err)
	if d.Existed || d.Meta.Load().Node.IsZero() {
		t.Errorf("a new directory: %+v", d)
	}
	if _, err := OpenDir(dir); err == nil {
		t.Error("two have it open")
	}
	n := d.Meta.Load()
	s, err := OpenLog(filepath.Join(dir, LogDir), NewHealth(dir, quiet()), hclog.NewNullLogger())
	must(t, err)
	must(t, s.Close())
	n.Heartbeat, n.Formation, n.Promise = 200*ms, ident.New(), &Promise{ident.New(), n.Node, []Member{{n.Node, netip.MustParseAddrPort("10.0.0.2:7950")}}}
	must(t, d.Meta.Update(func(m *NodeMeta) { *m = n }))
	d.Close()
	d, err = OpenDir(dir)
	must(t, err)
	if !d.Existed || d.Meta.Load().Node != n.Node || d.Meta.Load().Formation != n.Formation || d.Meta.Load().Promise.Members[0].Addr != netip.MustParseAddrPort("10.0.0.2:7950") {
		t.Errorf("read %+v, want %+v", d.Meta.Load(), n)
	}
	d.Close()
	must(t, os.WriteFile(filepath.Join(dir, NodeMetaName), []byte("{}"), 0o600))
	if _, err := OpenDir(dir); err == nil || !strings.Contains(err.Error(), "no node id: it is damaged: remove the cluster directory") {
		t.Errorf("metadata without a node: %v", err)
	}
}

func someNodeMeta() NodeMeta {
	return NodeMeta{
		Node: ident.ID{1}, Heartbeat: 200 * ms, Formation: ident.ID{2}, Generation: 3, Level: 2, NewerGeneration: 4, BootstrapPending: true, ImportPending: true, RecoverPending: true,
		Promise: &Promise{ident.ID{5}, ident.ID{1}, []Member{{ident.ID{1}, netip.MustParseAddrPort("10.0.0.1:7950")}}},
	}
}

// TestMetadataFlippedBit: whatever bit turns, the node knows what it knew or does not
// start.
func TestMetadataFlippedBit(t *testing.T) {
	whole, err := someNodeMeta().Encode()
	must(t, err)
	want, err := parseNodeMeta(whole)
	must(t, err)
	refused := 0
	for i := range 8 * len(whole) {
		bad := bytes.Clone(whole)
		bad[i/8] ^= 1 << (i % 8)
		n, err := parseNodeMeta(bad)
		switch {
		case err != nil && strings.HasSuffix(err.Error(), "it is damaged: remove the cluster directory, and this node joins as a new one"):
			refused++
		case err != nil:
			t.Fatalf("bit %d: %v", i, err)
		default:
			n.Sum = want.Sum // if it is the field's name that is another now
			if !reflect.DeepEqual(n, want) {
				t.Fatalf("bit %d: it starts with %+v, want %+v", i, n, want)
			}
		}
	}
	if accepted := 8*len(whole) - refused; accepted > 8*len("sum") {
		t.Errorf("%d damages go unnoticed", accepted)
	}
	dir := t.TempDir()
	bad := bytes.Replace(whole, []byte(`"generation": 3`), []byte(`"generation": 2`), 1)
	must(t, os.WriteFile(filepath.Join(dir, NodeMetaName), bad, 0o600))
	if _, err := OpenDir(dir); err == nil || !strings.Contains(err.Error(), filepath.Join(dir, NodeMetaName)+": its checksum does not match: it is damaged") {
		t.Errorf("got %v", err)
	}
}

// TestMetadataOfOtherVersions: those of before have no checksum, later ones have more
// in them, and both read what is written here.
func TestMetadataOfOtherVersions(t *testing.T) {
	n := someNodeMeta()
	old, err := json.MarshalIndent(n, "", "\t")
	must(t, err)
	if got, err := parseNodeMeta(old); err != nil || !reflect.DeepEqual(got, n) {
		t.Errorf("of before: %+v, %v", got, err)
	}
	text, err := n.Encode()
	must(t, err)
	n.Sum = ""
	later := bytes.Replace(text, []byte("{\n"), []byte("{\n\t\"later\": 7,\n"), 1)
	if _, err := parseNodeMeta(later); err == nil {
		t.Error("a field that was put there without a new checksum")
	}
	if later = resum(later); !bytes.Contains(later, []byte("later")) {
		t.Fatalf("%s", later)
	}
	got, err := parseNodeMeta(later)
	got.Sum = ""
	if err != nil || !reflect.DeepEqual(got, n) {
		t.Errorf("of a later one: %+v, %v", got, err)
	}
}

// resum gives metadata their checksum anew.
func resum(b []byte) []byte {
	at := bytes.LastIndex(b, []byte(sumField)) + len(sumField)
	b = bytes.Clone(b)
	copy(b[at:], zeroSum)
	copy(b[at:], checksumText(b))
	return b
}

func FuzzNodeMeta(f *testing.F) {
	b, err := someNodeMeta().Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Add([]byte(`{"node":"01000000000000000000000000000000"}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := parseNodeMeta(b)
		if err != nil {
			return
		}
		again, err := n.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parseNodeMeta(again); err != nil {
			t.Errorf("%s: %v", again, err)
		}
	})
}
