package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	routedPeers = "cluster shop\ncluster_key cluster.key\npeers 10.0.1.11 10.0.2.11 10.0.3.11\nlisten 80\nserver 0 address 10.0.9.1 port 80\n"
	routedVIP   = routedPeers + "announce route 112\nvip 192.0.2.10/32\n"
	anycastConf = routedPeers + "announce route 112\nanycast 192.0.2.10\n"
	twoPeers    = "peers 10.0.1.11 10.0.2.11\n"
)

func TestAnnounceAndAnycastAreChecked(t *testing.T) {
	for _, c := range []struct{ conf, want string }{ // want is empty: no finding
		{routedVIP + "vip 2001:db8::10/128 dev eth0\n", ""},
		{routedPeers + "vip 192.0.2.10/32\nannounce arp\n", ""},
		{anycastConf + "anycast 2001:db8::10/128\n", ""},
		{strings.Replace(anycastConf, " 10.0.3.11", "", 1), ""},
		{routedVIP, "6:1: warning: announce route without `track exec`"},
		{anycastConf + "track 53 tcp\ntrack link lo\n", "warning: announce route without `track exec`"},
		{routedVIP + "announce bgp\n", `8:10: error: "bgp" for announce, expected arp, route TABLE or exec FILE`},
		{routedVIP + "announce route\n", "error: announce route without a value"},
		{routedVIP + "announce route 0\n", `8:16: error: "0" for announce route, expected the number of a routing table`},
		{routedVIP + "announce route 255\n", `error: "255" for announce route`},
		{routedVIP + "announce route main\n", `error: "main" for announce route`},
		{routedVIP + "announce arp 1\n", `error: unexpected argument "1" for announce arp`},
		{routedVIP + "announce exec take\n", `error: announce exec: "take" is not absolute`},
		{routedVIP + twoPeers, "error: announce route: fallback decides by ARP"},
		{routedVIP + twoPeers + "announce exec /bin/true\n", "error: announce exec: fallback decides by ARP"},
		{routedVIP + twoPeers + "quorum_loss hold\n", "warning: two peers and quorum_loss hold"},
		{routedVIP + "gateway 10.0.1.1\n", "8:1: error: gateway is for fallback"},
		{routedVIP + "dsr_if eth0\n", "8:1: error: dsr_if answers ARP"},
		{routedVIP + "vip 10.0.1.20/24\n", "8:1: error: vip 10.0.1.20/24: with announce route, neighbours in that subnet are not told"},
		{routedVIP + "vip fe80::1/128 dev eth0\n", "8:1: error: vip fe80::1 is link-local"},
		{routedPeers + "announce route 112\n", "error: announce route has nothing to announce"},
		{routedPeers + "anycast 192.0.2.10\n", "error: anycast needs `announce route TABLE`"},
		{anycastConf + "vip 192.0.2.11/32\n", "error: anycast cannot be combined with vip"},
		{anycastConf + "anycast 192.0.2.10\n", "8:1: error: anycast 192.0.2.10 is given twice"},
		{anycastConf + "anycast 10.0.2.11\n", "error: anycast 10.0.2.11 is the address of a peer"},
		{anycastConf + "anycast 192.0.2.9/24\n", "error: anycast: 192.0.2.9/24 has no subnet; write it as 192.0.2.9"},
		{anycastConf + "anycast 127.0.0.1\n", "error: anycast: 127.0.0.1 is not a unicast address"},
		{anycastConf + twoPeers + "quorum_loss fallback\n", "error: announce route: fallback decides by ARP"},
		{anycastConf + "transparent\n", "error: transparent cannot be combined with anycast"},
		{anycastConf + "source 192.0.2.10\n", "error: source 192.0.2.10 is an anycast address"},
		{anycastConf + "control 192.0.2.10:8888\n", "error: control 192.0.2.10:8888 is on a virtual address"},
		{anycastConf + "server 1 address 192.0.2.10 port 80\n", "error: server 1 is pen's own listener 80"},
		{anycastConf + "server 1 address 10.0.9.2 port 80\nno hash\n", "warning: anycast without hash"},
		{anycastConf + "track 53 tcp\ntrack_all_down serve\n", "error: track_all_down serve cannot be combined with anycast"},
	} {
		var b strings.Builder
		r := checked(t, c.conf)
		if err := r.WriteText(&b); err != nil {
			t.Fatal(err)
		}
		if c.want == "" && !r.OK() || !strings.Contains(b.String(), c.want) {
			t.Errorf("%q: want %q in\n%s", strings.TrimPrefix(c.conf, routedPeers), c.want, b.String())
		}
	}
}

func TestATrackedProgramMayWatchTheBGPSession(t *testing.T) {
	var b strings.Builder
	if err := checked(t, routedVIP+"track exec /bin/true\n").WriteText(&b); err != nil || strings.Contains(b.String(), "BGP") {
		t.Errorf("got %q, %v; want no warning about the session", b.String(), err)
	}
}

func TestOnlyTheOwnFileNamesTheAnnouncingProgram(t *testing.T) {
	file := filepath.Join(t.TempDir(), "more.conf")
	if err := os.WriteFile(file, []byte("announce exec /bin/true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ParseIncluded(file); err == nil || !strings.Contains(err.Error(), "announce can name a program only in this node's own file") {
		t.Errorf("included through the control port: %v", err)
	}
}
