package state

import (
	"net/netip"
	"slices"
	"testing"
)

func TestRestoreFindsDiscoveredServersInTheirPresentSlots(t *testing.T) {
	old := discovering(t)
	applyAt(t, old, 2000, SetServer{Index: 3, Fields: FieldState, Server: Server{State: Maint}})
	for _, c := range []struct {
		name           string
		present        []Op
		servers, maint []string
		clients        []int // of the backup's servers 0, 2 and 3
	}{
		{"none yet", nil, []string{"10.0.0.1", "10.0.0.2"}, []string{"10.0.0.2"}, []int{0, 2, 3}},
		{
			"other slots",
			[]Op{targetAt(2, "10.0.0.2", 5000), targetAt(3, "10.0.0.9", 5000)},
			[]string{"10.0.0.2", "10.0.0.9"},
			[]string{"10.0.0.2"},
			[]int{0, None, 2},
		},
		{"one has left", []Op{targetAt(2, "10.0.0.1", 5000), left(targetAt(3, "10.0.0.2", 5000))}, []string{"10.0.0.1"}, nil, []int{0, 2, 3}},
	} {
		m := New()
		applyAt(t, m, 5000, append([]Op{SetLevel{4}, SetDiscovery{Discovery: appDiscovery}}, c.present...)...)
		ops, moved := RestoreTargets(m.View(), old.View())
		var servers, maint []string
		for _, v := range applyAt(t, m, 6000, ops...).Servers {
			if v != (Server{}) {
				servers = append(servers, v.IP.String())
			}
			if v.State == Maint {
				maint = append(maint, v.IP.String())
			}
		}
		client := netip.MustParseAddr("192.0.2.1")
		o := SetClients{old.View().Service("").Name, []Visit{{client, 0, 0}, {client, 2, 0}, {client, 3, 0}}}
		moved.Renumber(o)
		clients := []int{o.Clients[0].Server, o.Clients[1].Server, o.Clients[2].Server}
		if !slices.Equal(servers, c.servers) || !slices.Equal(maint, c.maint) || !slices.Equal(clients, c.clients) {
			t.Errorf("%s: got servers %v, maint %v, clients at %v; want %v, %v, %v", c.name, servers, maint, clients, c.servers, c.maint, c.clients)
		}
	}
}
