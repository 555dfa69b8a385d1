package localports

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/state"
)

func TestPortRange(t *testing.T) {
	for _, tc := range []struct {
		ports, reserved string
		count, ours     int
	}{
		{"32768\t60999\n", "\n", 28232, 14116},
		{"32768\t60999\n", "80,32768,32769,40000-40009,60999-65535\n", 28219, 14109},
		{"1024 1025", "1-65535", 0, 0},
		{"1 65535", "", 65535, 32767},
		{"", "", 0, 0},
		{"5 4", "", 0, 0},
		{"a b", "", 0, 0},
	} {
		r := parsePortRange([2]string{tc.ports, tc.reserved})
		distinct := slices.Compact(slices.Sorted(slices.Values(r.rotation)))
		if r.Count != tc.count || len(r.rotation) != tc.ours || len(distinct) != tc.ours {
			t.Errorf("%q without %q: %d, ours %d (%d), want %d and %d", tc.ports, tc.reserved, r.Count, len(r.rotation), len(distinct), tc.count, tc.ours)
		}
	}
}

func TestCheckPorts(t *testing.T) {
	for _, tc := range []struct {
		ports, reserved, listen   string
		protocol                  state.Protocol
		conns                     int
		without                   bool // timestamps
		aboutListener, aboutConns string
	}{
		{"32768 60999", "", "0.0.0.0:40000", state.UDP, 24703, false, "", ""},
		{"32768 60999", "", "0.0.0.0:40000", state.UDP, 24704, false, "", "24704 UDP flows need as many local ports, and this machine has 24703"},
		{"32768 60999", "", "0.0.0.0:80", state.TCP, 1 << 20, false, "", ""},
		{"32768 60999", "", "0.0.0.0:80", state.TCP, 500, true, "", "net.ipv4.tcp_timestamps is 0"},
		{"1024 65000", "", "0.0.0.0:24224", state.TCP, 500, false, "gives port 24224 to connections, too", ""},
		{"1024 65000", "24000-24999", "0.0.0.0:24224", state.TCP, 500, false, "", ""},
		{"1024 65000", "", "0.0.0.0:80", state.TCP, 500, false, "", ""},
		{"1024 65000", "", "/run/a", state.TCP, 500, false, "", ""},
	} {
		s := &state.Service{Listen: listenAt(tc.listen), Protocol: tc.protocol, ConnMax: tc.conns}
		listener, conns := parsePortRange([2]string{tc.ports, tc.reserved}).check(s, !tc.without)
		for _, x := range []struct {
			got  error
			want string
		}{{listener, tc.aboutListener}, {conns, tc.aboutConns}} {
			if (x.got == nil) != (x.want == "") || x.got != nil && !strings.Contains(x.got.Error(), x.want) {
				t.Errorf("%+v: %v", tc, x.got)
			}
		}
	}
}

func listenAt(text string) state.Listen {
	l := state.Listen{Text: text}
	if l.Path() == "" {
		l.Addr = netip.MustParseAddrPort(text)
	}
	return l
}

func TestPortCycle(t *testing.T) {
	r := parsePortRange([2]string{"40000 40063", ""}) // 32 are ours, of which 8 are used first
	now := time.Unix(6000, 0)
	var p Rotation
	connect := func(standing int64, free func(port uint16) bool) (tried []uint16) {
		p.Connect(r, now, standing, func(port uint16) bool {
			tried = append(tried, port)
			return !free(port)
		})
		return tried
	}
	all := func(uint16) bool { return true }
	want := func(what string, got []uint16, want ...uint16) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	for range 8 {
		want("a few", connect(0, all), 0)
	}
	var round []uint16
	for range 8 {
		round = append(round, connect(0, all)...)
	}
	want("by turns", round, 40009, 40017, 40025, 40033, 40041, 40049, 40057, 40001)
	want("again", connect(0, all), 40009)
	want("the next is taken", connect(0, func(port uint16) bool { return port != 40017 }), 40017, 40025)
	now = now.Add(time.Minute)
	want("the minute before counts", connect(0, all), 40033)
	now = now.Add(2 * time.Minute)
	want("quiet", connect(0, all), 0)
	want("many stand", connect(9, all), 40041)

	none := func(uint16) bool { return false }
	if tried := connect(9, none); len(tried) != MaxTries+1 || tried[MaxTries] != 0 {
		t.Errorf("when none can be had %d were tried", tried)
	}
	want("then it is the system's choice", connect(9, all), 0)
	if tried := connect(9, none); len(tried) != MaxTries+1 || tried[0] != 0 {
		t.Errorf("when the system has none %d were tried", tried)
	}
	r = parsePortRange([2]string{})
	for range 3 {
		want("nothing is known of ports", connect(9, none), 0)
	}
}
