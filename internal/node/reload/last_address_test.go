package reload

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/internal/config"
	"pen/internal/node/dns"
	"pen/state"
)

// inputWithoutDNS returns the Input of a reload of that text while no name resolves.
func (n *node) inputWithoutDNS(text string) Input {
	n.t.Helper()
	return n.inputWithDNS(text, func(context.Context, string) ([]netip.Addr, error) {
		return nil, errors.New("no such host")
	})
}

// inputWithDNS returns the Input of a reload of that text.
func (n *node) inputWithDNS(text string, resolve config.Resolver) Input {
	n.t.Helper()
	in := n.input("")
	n.must(os.WriteFile(n.line.Local.File, []byte(text), 0o600))
	in.Planner.InForce = in.View
	in.Planner.Resolve = resolve
	var err error
	in.Statements, err = config.ParseFile(n.line.Local.File)
	n.must(err)
	in.Complete, err = n.line.WithSavedDefaults(in.Statements, in.View, n.local.Clustered())
	n.must(err)
	in.Plan, err = in.Planner.Plan(n.t.Context(), n.line.With(in.Statements))
	n.must(err)
	in.Plan.View, err = dns.KeepLastAddresses(in.Plan, in.View)
	n.must(err)
	return in
}

// The servers share a name, and have moved since the file was last read.
func TestServersKeepTheirLastAddressesWhileTheirNameIsGone(t *testing.T) {
	const (
		first  = "listen 80\nresolve 10\nserver a 10.0.0.1:80\nserver b 10.0.0.1:80\n"
		edited = "listen 80\nresolve 10\nserver a app:80 max 5\nserver b app:80\nserver c app:81\n"
	)
	withDisk := config.Local{DataDir: "data"}
	for _, mode := range []struct {
		name  string
		local config.Local
		head  string
	}{
		{"with data_dir", withDisk, ""},
		{"in a cluster", config.Local{Cluster: "shop"}, ""},
		{"classic", config.Local{}, ""},
		{"saved", withDisk, savedHead},
	} {
		t.Run(mode.name, func(t *testing.T) {
			n := started(t, mode.local, mode.head+first)
			move := func(index int, ip string) {
				address := state.Address{Host: "app", IP: netip.MustParseAddr(ip)}
				n.apply(state.SetServer{Index: index, Fields: state.FieldAddress, Server: state.Server{Address: address}})
			}
			move(0, "10.0.0.1")
			move(1, "10.0.0.1")
			seed, err := SeedOf(n.machine.View())
			n.must(err)
			n.apply(seed)
			move(0, "10.0.0.2")
			move(1, "10.0.0.3")

			ops, err := Ops(t.Context(), n.inputWithoutDNS(mode.head+edited))
			n.must(err)
			n.apply(ops...)
			servers := n.machine.View().Service("").Servers
			var got []string
			for _, s := range servers {
				got = append(got, s.Name+" "+s.IP.String())
			}
			want := []string{"a 10.0.0.2", "b 10.0.0.3", "c 10.0.0.2"}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("addresses (-want +got):\n%s", diff)
			}
			if got := servers[0].Soft; got != 5 {
				t.Errorf("got max %d, want 5", got)
			}
		})
	}
}

func TestAServerKeepsAnAddressThatItsNameStillHas(t *testing.T) {
	const site = "listen 80\nno resolve\nserver a app:80\n"
	for _, local := range []config.Local{{DataDir: "data"}, {}} {
		n := started(t, local, "listen 80\n")
		for _, step := range []struct {
			records []string
			want    string
		}{
			{[]string{"10.0.0.2", "10.0.0.1"}, "10.0.0.2"},
			{[]string{"10.0.0.1", "10.0.0.2"}, "10.0.0.2"},
			{[]string{"10.0.0.3", "10.0.0.1"}, "10.0.0.3"},
		} {
			var all []netip.Addr
			for _, text := range step.records {
				all = append(all, netip.MustParseAddr(text))
			}
			resolve := func(context.Context, string) ([]netip.Addr, error) { return all, nil }
			ops, err := Ops(t.Context(), n.inputWithDNS(site, resolve))
			n.must(err)
			n.apply(ops...)
			if got := n.machine.View().Service("").Servers[0].IP.String(); got != step.want {
				t.Errorf("data_dir %q, records %v: got %s, want %s", local.DataDir, step.records, got, step.want)
			}
		}
	}
}
