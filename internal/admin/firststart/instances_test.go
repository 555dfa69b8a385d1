package firststart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/host/instance"
)

func TestInstancesGetPortsAndAddressesOfTheirOwn(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "pen")
	initialize := func(name instance.Name, peers, vip string) error {
		d := newDesk(t, "--instance", string(name), "-F", name.File(dir), "--peers", peers, "--vip", vip, "80", "10.0.1.1")
		d.cfg.configDir = dir
		return Run(t.Context(), d.cfg)
	}
	for name, vip := range map[instance.Name]string{"a": "10.0.0.10/24", "b": "10.0.0.20/24"} {
		if err := initialize(name, "10.0.0.11:prio=5,10.0.0.12,[fd00::13]:witness", vip); err != nil {
			t.Fatal(err)
		}
	}
	both := neighbours(dir)
	if len(both) != 2 || both[0].Cluster != "a" || both[1].ClusterKey != filepath.Join(dir, "b", keyName) {
		t.Fatalf("got %+v", both)
	}
	for _, n := range both {
		if p := n.Peers; p[0].Addr.Port() <= 7950 || p[2].Addr.Port() != p[0].Addr.Port() || p[0].Priority != 5 || !p[2].Witness {
			t.Errorf("%s: peers %v", n.file, p)
		}
	}
	taken := both[0].Peers[0].Addr
	if taken == both[1].Peers[0].Addr {
		t.Errorf("both have %v", taken)
	}
	for _, c := range []struct {
		name             instance.Name
		peers, vip, want string
	}{
		{"c", "10.0.0.11", "10.0.0.20/32", "vip 10.0.0.20 is in " + both[1].file},
		{"c", taken.String(), "10.0.0.30/24", "peer " + taken.String() + " is in " + both[0].file},
		{"../c", "10.0.0.11", "10.0.0.30/24", `"../c" is not a valid instance name`},
	} {
		if err := initialize(c.name, c.peers, c.vip); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("%s has %v, %v", dir, left, err)
	}
}
