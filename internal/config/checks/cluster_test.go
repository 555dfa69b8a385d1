package checks

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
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

func TestAGatewayMustOutlastANode(t *testing.T) {
	const pair = "peers 10.0.0.11 10.0.0.12; "
	for text, want := range map[string]int{
		pair + "gateway 10.0.0.12":                                       1,
		pair + "gateway 10.0.0.1 10.0.0.10":                              1,
		pair + "gateway 10.0.0.1 10.0.0.2":                               0,
		"peers 10.0.0.11 10.0.0.12 10.0.0.13:witness; gateway 10.0.0.13": 0,
		pair + "gateway none":                                            0,
	} {
		if got, report := findingsOf(t, Checker{}, "cluster a; cluster_key k; vip 10.0.0.10/24; "+text); len(got) != want || len(report.Strict()) != want {
			t.Errorf("%s: got %q, want %d faults", text, got, want)
		}
	}
}

const goodShop = fixture.Shop + goodConf80

const goodConf80 = "listen 80\nserver 0 address 10.0.1.1 port 80\n"

func TestCheckOfAGoodCluster(t *testing.T) {
	for _, more := range []string{
		"", "self 10.0.0.12\ntiming fast\npreempt 5\nnotify /bin/true\nquorum_loss hold\n", "vip 10.0.0.9/16 dev eth1\nvip 2001:db8::1/64\n", "control 80\n",
		"server 1 address 10.0.0.11 port 80\n", "listen *:80\n", "listen 10.0.0.10:80\n", "service other\nlisten 10.0.0.9:80\nserver 0 address 10.0.1.1 port 80\nvip 10.0.0.9/24\nno service other\n",
	} {
		conf := goodShop + more
		if strings.HasPrefix(more, "listen") {
			conf = strings.Replace(goodShop, "listen 80\n", more, 1)
		}
		if r := checked(t, conf); len(r) != 0 {
			t.Errorf("%q: got %v", more, r)
		}
	}
}

func TestCheckFindsInACluster(t *testing.T) {
	for _, c := range []struct{ conf, want string }{
		{"cluster shop\ncluster_key k\nvip 10.0.0.10/24\n", "pen.conf:1:1: error: cluster shop has no nodes: list them all with `peers ADDR ADDR ADDR`"},
		{"vip 10.0.0.10/24\n", "pen.conf:1:1: error: vip: only in a cluster: name it with `cluster NAME`"},
		{"preempt never\n", "pen.conf:1:1: error: preempt: only in a cluster: name it with `cluster NAME`"},
		{"timing lan\n", "pen.conf:1:1: error: timing: only in a cluster: name it with `cluster NAME`"},
		{fixture.Shop + "self 10.0.0.14\n", "pen.conf:5:1: error: self 10.0.0.14 is not among the peers"},
		{fixture.Shop + "self 10.0.0.11:7951\n", "pen.conf:5:1: error: self 10.0.0.11:7951 is not among the peers"},
		{fixture.Shop + "vip 10.0.0.12/24\n", "pen.conf:5:1: error: vip 10.0.0.12 is the address of a peer, which does not move"},
		{fixture.Shop + "vip 10.0.0.10/16\n", "pen.conf:5:1: error: vip 10.0.0.10 is given twice"},
		{fixture.Shop + "peers 10.0.0.1:witness 10.0.0.2:witness 10.0.0.3:witness\n", "pen.conf:5:1: error: all peers are witnesses: nobody can hold an address"},
		{fixture.Shop + "peers 10.0.0.1\n", "pen.conf:5:1: warning: one peer: no other node can take over"},
		{fixture.Shop + "peers 10.0.0.1 10.0.0.2\nquorum_loss hold\n", "pen.conf:5:1: warning: two peers and quorum_loss hold: when one of them is dead, the other has no majority and nobody holds an address; add a witness on a third machine"},
		{fixture.Shop + "quorum_loss fallback\n", "pen.conf:5:1: error: quorum_loss fallback is for two peers, but there are 3: the others could form a quorum without this node; use `quorum_loss hold`"},
		{fixture.Shop + "peers 10.0.0.1 10.0.0.2:witness 10.0.0.3:witness\n", "pen.conf:5:1: warning: only 10.0.0.1 can hold an address, the other peers are witnesses"},
		{fixture.Shop + strings.Repeat("vip 10.0.0.10/24\n", config.MaxVIPs), "pen.conf:68:1: error: more than 64 virtual addresses"},
		{fixture.Shop + "listen 10.0.0.11:80\n", "pen.conf:5:1: warning: 10.0.0.11:80 is not a virtual address: it does not move to another node"},
		{strings.Replace(fixture.Shop, "10.0.0.10/24", "fe80::1/64 dev eth0", 1) + "listen 80\n", "pen.conf:5:1: warning: pen cannot listen on a link-local address alone: write listen :::80"},
		{fixture.Shop + "vip fe80::1/64 dev eth0\nlisten fe80::1:80\n", "pen.conf:6:1: warning: pen cannot listen on a link-local address alone: write listen :::80"},
		{fixture.Shop + "listen *:7950\n", "pen.conf:5:1: error: *:7950 conflicts with the cluster port 7950"},
		{fixture.Shop + "control 10.0.0.10:8888\n", "pen.conf:5:1: error: control 10.0.0.10:8888 is on a virtual address, which is not always this node's"},
		{fixture.Shop + "control 10.0.0.11:7950\n", "pen.conf:5:1: error: control 10.0.0.11:7950 conflicts with the cluster port"},
		{fixture.Shop + "control *:80\nlisten 80\n", "pen.conf:5:1: error: control *:80 is already used by service default"},
		{goodShop + "server 1 address 10.0.0.10 port 80\n", "pen.conf:7:1: error: server 1 is pen's own listener 80"},
		{fixture.Shop + "listen *:80\nserver 1 address 10.0.0.10 port 80\n", "pen.conf:6:1: error: server 1 is pen's own listener *:80"},
		{fixture.Shop + "listen *:80\nserver 1 address 10.0.0.12 port 80\n", "pen.conf:6:1: error: server 1 is pen's own listener *:80"},
		{goodShop + "service web\nlisten 10.0.0.10:80\n", "pen.conf:8:1: error: service web: 10.0.0.10:80 is already used by service default"},
		{goodShop + "hash\nprio\n", "pen.conf:7:1: error: hash has no effect while weight or prio is on: keep one"},
		{goodShop + "peers 10.0.0.1 10.0.0.1\n", "pen.conf:7:16: error: peers: 10.0.0.1:7950 is given twice"},
	} {
		r := checked(t, c.conf)
		var b strings.Builder
		if err := r.WriteText(&b); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains("\n"+b.String(), "\n"+c.want+"\n") {
			t.Errorf("%q: want %q in\n%s", c.conf, c.want, b.String())
		}
	}
}

func TestWhatDoesNotReadIsNotCalledMissing(t *testing.T) {
	r := checked(t, "cluster shop\ncluster_key k\npeers node1\nvip 10.0.0.10/24\n"+goodConf80)
	if len(r) != 1 || r[0].Line != 3 {
		t.Errorf("got %v", r)
	}
}

func TestOtherServicesMayHaveThePortOfAnAddressThatIsNotVirtual(t *testing.T) {
	for _, f := range checked(t, goodShop+"service web\nlisten 10.0.0.11:80\nserver 0 address 10.0.1.1 port 80\n") {
		if f.Severity == config.SeverityError {
			t.Errorf("got %v", f)
		}
	}
}

func TestTheMachineIsAskedAboutACluster(t *testing.T) {
	var told []Faults
	checker := Checker{Resolve: fixture.Resolve, Machine: func(p *config.Plan, faults Faults) []config.Problem {
		l := &p.Local
		told = append(told, faults)
		return []config.Problem{
			{Keyword: "cluster_key", Err: errors.New("read " + l.ClusterKey + ": no such file")},
			{Keyword: "vip", Err: errors.New("no carrier"), Warning: true},
			{Keyword: "vip", Index: 1, Err: errors.New("no interface")},
		}
	}}
	check := func(conf string) []string {
		var all []string
		for _, f := range checker.Examine(load(t, conf)) {
			all = append(all, f.String())
		}
		return all
	}
	fixture.Equal(t, "findings", check(goodShop+"vip 10.0.9.10/24\n"), []string{
		"pen.conf:2:1: error: read k: no such file", "pen.conf:4:1: warning: no carrier", "pen.conf:7:1: error: no interface",
	})
	check(goodConf80)
	check("cluster shop\n" + goodConf80)
	check(goodConf80 + "log a.log\naccess_log a.log\n")
	fixture.Equal(t, "faults", told, []Faults{0, 0, FaultyCluster, FaultyLogs})
}

func TestClusterKeyIsBesideTheFile(t *testing.T) {
	fixture.Put(t, map[string]string{"conf/pen.conf": "timeout 5\n"})
	for options, want := range map[string]string{"-F conf/pen.conf": filepath.Join("conf", "cluster.key"), "-F conf/pen.conf --cluster-key k": "k", "": ""} {
		line, err := config.ParseArgs(strings.Fields(options + " --cluster shop --peers 10.0.0.1 80 10.0.1.1"))
		if err != nil {
			t.Fatal(err)
		}
		var key string
		report := Checker{Machine: func(p *config.Plan, _ Faults) []config.Problem { key = p.Local.ClusterKey; return nil }}.Check(t.Context(), line)
		fixture.Equal(t, "key with "+options, key, want)
		fixture.Equal(t, "passes with "+options, report.OK(), want != "")
	}
}

func TestAnnounceExecNeedsNoVIP(t *testing.T) {
	const base = "cluster db\ncluster_key cluster.key\npeers 10.0.1.11 10.0.2.11 10.0.3.11\nannounce exec /bin/true\n"
	for _, more := range []string{"", "track 8008 http /primary\n", "listen 80\nserver 0 address 10.0.9.1 port 80\n"} {
		if r := checked(t, base+more); !r.OK() {
			t.Errorf("%q: got %+v, want no error", more, r)
		}
	}
}
