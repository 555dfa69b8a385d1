package daemon

import (
	"net/netip"
	"testing"

	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/state"
)

type fixedStore struct {
	stateStore
	view *state.View
}

func (s fixedStore) View() *state.View { return s.view }

func TestAnotherMachineNeedsAPermitInControlACL(t *testing.T) {
	entry := func(permit bool, addr string) state.Op {
		return state.AppendACL{Entry: state.ACLEntry{Permit: permit, Addr: netip.MustParseAddr(addr)}}
	}
	for name, c := range map[string]struct {
		list []state.Op
		want map[string]bool
	}{
		"empty":      {nil, map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": false, "2001:db8::1": false}},
		"block list": {[]state.Op{entry(false, "127.0.0.2")}, map[string]bool{"127.0.0.1": true, "127.0.0.2": false, "192.0.2.1": false}},
		"allow list": {[]state.Op{entry(true, "192.0.2.1")}, map[string]bool{"127.0.0.1": false, "192.0.2.1": true, "192.0.2.2": false}},
		"final deny": {
			[]state.Op{entry(true, "192.0.2.1"), entry(false, "192.0.2.2")},
			map[string]bool{"127.0.0.1": true, "192.0.2.1": true, "192.0.2.2": false, "192.0.2.3": false},
		},
	} {
		view, err := state.New().View().Preview(state.Command{Ops: c.list})
		if err != nil {
			t.Fatal(err)
		}
		d := &daemon{state: fixedStore{view: view}}
		for addr, want := range c.want {
			if got := d.controlACLPermits(netip.MustParseAddr(addr)); got != want {
				t.Errorf("%s, %s: got %v, want %v", name, addr, got, want)
			}
		}
	}
}

func TestLevelOfUsersWithoutAToken(t *testing.T) {
	shared := config.Local{Control: "*:8888", Metrics: "10.0.0.1:7980"}
	for name, c := range map[string]struct {
		file config.Local
		open *config.Local // nil: the ports are where the file says
		want control.Level
	}{
		"on loopback":                {config.Local{Control: "8888", Web: "*:8404"}, nil, control.All},
		"alone on the network":       {config.Local{Control: "*:8888", Metrics: "7980", Web: "::1:8404"}, nil, control.All},
		"beside tokens":              {config.Local{Control: "8888", Tokens: "/tokens"}, nil, control.Read},
		"beside the metrics":         {shared, nil, control.Read},
		"beside the page, by name":   {config.Local{Control: "node1:8888", Web: "node1:8404"}, nil, control.Read},
		"by a line":                  {config.Local{Control: "*:8888", Web: "*:8404", Tokens: "/tokens", Anonymous: "all"}, nil, control.All},
		"until the ports have moved": {config.Local{Control: "8888"}, &shared, control.Read},
		"by a new line":              {config.Local{Control: "8888", Anonymous: "all"}, &shared, control.All},
	} {
		open := c.open
		if open == nil {
			open = &c.file
		}
		if got := anonymousLevel(&c.file, open); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
