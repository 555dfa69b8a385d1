package importer

import (
	"regexp"
	"strings"
	"testing"
)

func TestAPairWithTwoNetworksTracksItsLinks(t *testing.T) {
	const (
		pair         = "10.0.1.1,10.0.1.2"
		inner        = "vrrp_instance a {; interface eth1; virtual_ipaddress {; 10.0.1.10/24; }; "
		both         = inner + "virtual_ipaddress {; 10.0.0.10/24 dev eth0; }; "
		listed       = both + "track_interface {; eth0; eth1; }; "
		group        = "vrrp_sync_group g {; group {; a; b; }; }; " + inner + "}; vrrp_instance b {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; }; "
		unicastGroup = inner + "unicast_src_ip 10.0.1.1; unicast_peer {; 10.0.1.2; }; }; " +
			"vrrp_sync_group g {; group {; a; b; }; }; vrrp_instance b {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; }; " +
			"unicast_src_ip 10.0.0.1; unicast_peer {; 10.0.0.2; }; "
		weighted = "track_script {; w; }; }; vrrp_script w {; script /bin/w; weight -20; "
		strict   = "track_script {; s; }; "
		scripts  = "}; vrrp_script s {; script /bin/s; }"
	)
	trackedLink := regexp.MustCompile(`(?m)^track link (.*)$`)
	for _, c := range []struct {
		name, text, peers string
		links             string
		serves, leftOpen  bool
		asksForPeers      bool
	}{
		{name: "listed", text: listed, peers: pair, links: "eth0 eth1"},
		{name: "sync group", text: group, peers: pair, links: "eth1 eth0"},
		{name: "no node is named", text: listed, links: "eth0 eth1"},
		{name: "one other node", text: listed + "unicast_peer {; 10.0.1.2; }; ", links: "eth0 eth1"},
		{name: "one file for both nodes", text: listed + "unicast_peer {; 10.0.1.1; 10.0.1.2; }; ", links: "eth0 eth1"},
		{name: "two other nodes", text: listed + "unicast_src_ip 10.0.1.1; unicast_peer {; 10.0.1.2; 10.0.1.3; }; "},
		{name: "this node twice", text: listed + "unicast_src_ip 10.0.1.1; unicast_peer {; 10.0.1.1; 10.0.1.2; }; ", links: "eth0 eth1"},
		{name: "nodes on each network", text: unicastGroup, links: "eth1 eth0", asksForPeers: true},
		{name: "nodes on each network, and --peers", text: unicastGroup, peers: pair, links: "eth1 eth0"},
		{name: "three nodes in one instance", text: strings.Replace(unicastGroup, "10.0.1.2", "10.0.1.2; 10.0.1.3", 1), asksForPeers: true},
		{name: "an address's interface", text: both, peers: pair, links: "eth1 eth0"},
		{name: "no_track", text: inner + "virtual_ipaddress {; 10.0.0.10/24 dev eth0 no_track; }; ", peers: pair, links: "eth1"},
		{name: "three nodes", text: listed, peers: pair + ",10.0.1.3"},
		{name: "a witness", text: group, peers: pair + ",10.0.1.3:witness"},
		{name: "one network", text: inner + "track_interface {; eth1; }; ", peers: pair},
		{name: "a link without an address", text: inner + "track_interface {; eth2; }; ", peers: pair, links: "eth2"},
		{name: "dont_track_primary", text: both + "dont_track_primary; ", peers: pair, links: "eth0"},
		{name: "a weight", text: listed + weighted, peers: pair, serves: true, leftOpen: true},
		{name: "a link's weight", text: both + "track_interface {; eth0 weight -20; }; ", peers: pair, leftOpen: true},
		{name: "the own link's weight", text: both + "track_interface {; eth0; eth1 weight -20; }; ", peers: pair, links: "eth0 eth1"},
		{name: "a weight and three nodes", text: listed + weighted, peers: pair + ",10.0.1.3", serves: true},
		{name: "a weight beside a check without one", text: listed + strict + weighted, peers: pair, links: "eth0 eth1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			files, notes := imported(t, Options{}, c.peers, c.text+scripts)
			file := files[""]
			checked(t, file)
			var links []string
			for _, match := range trackedLink.FindAllStringSubmatch(file, -1) {
				links = append(links, match[1])
			}
			if got := strings.Join(links, " "); got != c.links {
				t.Errorf("got the links %q, want %q in\n%s", got, c.links, file)
			}
			if got := strings.Contains(file, "\ntrack_all_down serve\n"); got != c.serves {
				t.Errorf("track_all_down serve: got %t, want %t in\n%s", got, c.serves, file)
			}
			if got := regexp.MustCompile(`danger: .*keeps the addresses, even if`).MatchString(notes); got != c.leftOpen {
				t.Errorf("a danger: got %t, want %t in\n%s", got, c.leftOpen, notes)
			}
			if got := strings.Contains(notes, "one for each machine"); got != c.asksForPeers {
				t.Errorf("a note on the nodes' addresses: got %t, want %t in\n%s", got, c.asksForPeers, notes)
			}
			advice := regexp.MustCompile("clients' network, or add a witness.*`track link`.*never track a direct cable")
			if got, want := advice.MatchString(notes), c.links != "" || c.leftOpen; got != want {
				t.Errorf("advice: got %t, want %t in\n%s", got, want, notes)
			}
		})
	}
}

func TestAReversedLinkOfAnAddressIsADanger(t *testing.T) {
	const text = "vrrp_instance a {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; }; track_interface {; eth0 weight 20 reverse; }; }"
	_, notes := imported(t, Options{}, "10.0.0.1,10.0.0.2", text)
	if !strings.Contains(notes, "danger: eth0: `track` cannot prefer") {
		t.Errorf("got\n%s", notes)
	}
}

func TestAScriptsRiseIsReportedForTrackedLinks(t *testing.T) {
	const text = "vrrp_script s {; script /bin/s; interval 10; rise RISE; }; " +
		"vrrp_instance a {; interface eth0; virtual_ipaddress {; 10.0.0.10/24; 10.0.1.10/24 dev LINK; }; track_script {; s; }; }"
	for _, c := range []struct {
		rise, link string
		want       bool
	}{{"3", "eth1", true}, {"1", "eth1", false}, {"3", "eth0", false}} {
		_, notes := imported(t, Options{}, "10.0.0.1,10.0.0.2", strings.NewReplacer("RISE", c.rise, "LINK", c.link).Replace(text))
		if strings.Contains(notes, "after its carrier returns") != c.want || strings.Contains(notes, "up to 30 s") != c.want {
			t.Errorf("%+v: got\n%s", c, notes)
		}
	}
}
