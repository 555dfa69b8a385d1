package config

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/internal/config/internal/fixture"
	"pen/state"
)

func TestWordsOfACluster(t *testing.T) {
	put(t, map[string]string{"conf/pen.conf": string(mustRead(t, "testdata/cluster.conf"))})
	statements, err := ParseFile("conf/pen.conf")
	if err != nil {
		t.Fatal(err)
	}
	p := planner()
	p.Local.File = "conf/pen.conf"
	got, err := p.Plan(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	peer := func(addr string, witness bool, prio int) Peer {
		return Peer{netip.MustParseAddrPort(addr), witness, prio}
	}
	equal(t, "membership", got.Local.Membership, Membership{
		Cluster: "shop", ClusterKey: filepath.Join("conf", "keys", "cluster.key"),
		Peers: []Peer{
			peer("10.0.0.11:7950", false, 5), peer("10.0.0.12:7950", false, 0), peer("10.0.0.13:7951", true, 0),
			peer("[2001:db8::14]:7950", true, 0), peer("[2001:db8::15]:7950", false, 0),
		},
		VIPs: []VIP{{Prefix: netip.MustParsePrefix("10.0.0.10/24")}, {netip.MustParsePrefix("2001:db8::10/64"), "eth0", ""}},
		Self: netip.MustParseAddrPort("10.0.0.13:7951"), Heartbeat: 100 * time.Millisecond, Preempt: 30 * time.Second, QuorumLoss: "hold", Notify: "/etc/pen/notify",
	})
	if got.Local.DataDir != DefaultClusterDir {
		t.Errorf("data_dir is %q", got.Local.DataDir)
	}
	text := write(t, got.View, got.Local)
	_, lines, _ := strings.Cut(text, "cluster shop\n")
	equal(t, "written", "cluster shop\n"+lines, `cluster shop
cluster_key keys/cluster.key
peers 10.0.0.11:prio=5 10.0.0.12 10.0.0.13:7951:witness [2001:db8::14]:witness 2001:db8::15
vip 10.0.0.10/24
vip 2001:db8::10/64 dev eth0
self 10.0.0.13
timing fast
preempt 30
quorum_loss hold
notify /etc/pen/notify
`)
	back, err := Planner{Resolve: names, Now: noon, Local: p.Local}.Plan(t.Context(), readAs(t, "conf/pen.conf", text))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "read back", back.Local, got.Local)
	if d := state.Diff(got.View, back.View); len(d) != 0 {
		t.Errorf("missing: %v", d)
	}
}

func mustRead(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readAs(t *testing.T, name, text string) []Statement {
	t.Helper()
	statements, err := ParseReader(name, strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return statements
}

func TestWordsOfAClusterAsOptions(t *testing.T) {
	ops, line, local := started(t, "--cluster", "shop", "--cluster-key=k", "--peers", "10.0.0.1,10.0.0.2:8000:prio=-1", "--vip", "10.0.0.10/24",
		"--vip", "10.0.1.10/16 dev eth0", "--timing=vm", "--preempt", "never", "80", "10.0.9.1:80")
	if want := "hash machine\nlisten 80\nserver 0 address 10.0.9.1 port 80 max 0 hard 0 weight 0 prio 0\n"; ops != want {
		t.Errorf("got %q, want %q", ops, want)
	}
	equal(t, "membership", local.Membership, Membership{
		Cluster: "shop", ClusterKey: "k",
		Peers: []Peer{{Addr: netip.MustParseAddrPort("10.0.0.1:7950")}, {Addr: netip.MustParseAddrPort("10.0.0.2:8000"), Priority: -1}},
		VIPs:  []VIP{{Prefix: netip.MustParsePrefix("10.0.0.10/24")}, {netip.MustParsePrefix("10.0.1.10/16"), "eth0", ""}}, Heartbeat: 500 * time.Millisecond,
	})
	if local.StartLines != nil || line.Genkey {
		t.Errorf("filed %v, genkey %v", local.StartLines, line.Genkey)
	}
	if line, err := ParseArgs([]string{"--genkey"}); err != nil || !line.Genkey {
		t.Errorf("--genkey: got %+v, %v", line, err)
	}
}

func TestWrongOptionsOfACluster(t *testing.T) {
	for args, want := range map[string]string{
		"--genkey cluster.key":   "--genkey: takes no arguments; it prints the key: pen --genkey > cluster.key",
		"--peers node1,10.0.0.1": `--peers: peers: "node1" is a name; give an address: the nodes must find each other without DNS`,
		"--vip 10.0.0.10":        "--vip: vip: 10.0.0.10 without a prefix length; write it as 10.0.0.10/24",
		"--vip 10.0.0.10/24,dev": `--vip: vip: length "24,dev" of the subnet of 10.0.0.10, expected 1 to 32`,
		"--timing=lam":           `--timing: "lam" for timing, expected fast, lan, vm or wan, did you mean "lan"`,
		"--cluster a/b":          `--cluster: cluster: "a/b", expected 1 to 63 letters, digits, '-', '_' and '.'`,
	} {
		_, err := ParseArgs(strings.Fields(args))
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestTheControlPortShowsClusterSettings(t *testing.T) {
	s := newSession(t)
	for _, c := range []struct{ ask, want string }{
		{"peers", ""},
		{"self", ""},
		{"vip", ""},
		{"timing", "lan\n"},
		{"preempt", "never\n"},
		{"quorum_loss", "hold\n"},
	} {
		if got := s.ask(c.ask); got != c.want {
			t.Errorf("alone, %q: got %q, want %q", c.ask, got, c.want)
		}
	}
	s.local = plan(t, read(t, string(mustRead(t, "testdata/cluster.conf")))).Local
	for _, c := range []struct{ ask, want string }{
		{"peers", "10.0.0.11:prio=5 10.0.0.12 10.0.0.13:7951:witness [2001:db8::14]:witness 2001:db8::15\n"},
		{"vip", "10.0.0.10/24\n2001:db8::10/64 dev eth0\n"},
		{"self", "10.0.0.13:7951\n"},
		{"timing", "fast\n"},
		{"preempt", "30\n"},
		{"notify", "/etc/pen/notify\n"},
		{"cluster_key", "keys/cluster.key\n"},
		{"data_dir", "/var/lib/pen\n"},
		{"vip 10.0.0.11/24", "error: vip: has an effect only when pen starts\n"},
		{"peers 10.0.0.1", "error: peers: has an effect only when pen starts\n"},
		{"gateway", "auto\n"},
		{"gateway 10.0.0.1", "error: gateway: has an effect only when pen starts\n"},
		{"no vip", "error: vip: has an effect only when pen starts\n"}, // as any word without that form
		{"cluster", "(handler)"},
		{"cluster json", "(handler)"},
		{"cluster transfer", "(handler)"},
		{"cluster transfer n-1", "(handler)"},
		{"cluster drain n-1", "(handler)"},
		{"cluster undrain n-1", "(handler)"},
		{"cluster drain", "error: cluster drain without a node, expected its name; penctl cluster lists the nodes\n"},
		{"cluster undrain", "error: cluster undrain without a node, expected its name; penctl cluster lists the nodes\n"},
		{"cluster json n-1", "error: unexpected argument \"n-1\" for cluster json, expected the end of the line\n"},
		{"cluster transfer n-1 n-2", "error: cluster transfer with \"n-2\", expected force or the end of the line\n"},
		{"cluster recover shop extra", "error: unexpected argument \"extra\" for cluster recover, expected the end of the line\n"},
		{"cluster remove n-1 now", "error: cluster remove with \"now\", expected force or the end of the line\n"},
		{"cluster transfer n-1 force", "(handler)"},
		{"cluster force", "error: cluster force without a command, expected the change to make, as in: cluster force server 0 max 100\n"},
		{"cluster remove", "error: cluster remove without a node, expected its name; the word cluster tells which there are\n"},
		{"cluster remove n-1", "(handler)"},
		{"cluster remove n-1 force", "(handler)"},
		{"cluster recover", "(handler)"},
		{"cluster recover shop", "(handler)"},
		{"cluster diff n-1", "(handler)"},
		{"cluster log 5", "(handler)"},
		{"cluster log many", "error: cluster log \"many\", expected how many changes, 1 or more\n"},
		{"cluster rehearse check", "(handler)"},
		{"cluster rehearse n-1 check", "(handler)"},
		{"cluster backup", "error: cluster backup without a file, expected its name\n"},
		{"cluster backup /b clients", "(handler)"},
		{"cluster backup /b force", "error: cluster backup with \"force\", expected clients or the end of the line\n"},
		{"cluster restore /b force", "(handler)"},
		{"cluster restore /b clients", "error: cluster restore with \"clients\", expected force or the end of the line\n"},
		{"cluster shop", "error: \"shop\" for cluster, expected json, digest, diff, level, log, transfer, drain, undrain, close, rehearse, backup, restore, remove, recover, revert, force or takeover\n"},
		{"cluster dran n-1", "error: \"dran\" for cluster, expected json, digest, diff, level, log, transfer, drain, undrain, close, rehearse, backup, restore, remove, recover, revert, force or takeover, did you mean \"drain\"\n"},
		{"no cluster", "error: cluster: cannot be negated with `no`\n"},
	} {
		if got := s.ask(c.ask); got != c.want {
			t.Errorf("%q: got %q, want %q", c.ask, got, c.want)
		}
	}
}

func TestTheKeyLiesBesideTheFileThatNamesIt(t *testing.T) {
	put(t, map[string]string{"a/pen.conf": "include b/more.conf\ninclude a/same.conf\n", "b/more.conf": "cluster_key k\n", "a/same.conf": "cluster_key k\n"})
	p := planner()
	p.Local.File = "a/pen.conf"
	keys := func(file string) (string, string) {
		statements, err := ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := p.Plan(t.Context(), statements)
		if err != nil {
			t.Fatal(err)
		}
		return plan.Local.ClusterKey, plan.Local.StartLines["cluster_key"]
	}
	if key, line := keys("a/pen.conf"); key != filepath.Join("a", "k") || line != "cluster_key k" {
		t.Errorf("included from the same directory: got %q and %q", key, line)
	}
	abs, err := filepath.Abs(filepath.Join("b", "k"))
	if err != nil {
		t.Fatal(err)
	}
	if key, line := keys("b/more.conf"); key != filepath.Join("b", "k") || line != "cluster_key "+abs {
		t.Errorf("from another directory: got %q and %q", key, line)
	}
	// Saved somewhere else, the same file is meant.
	l := Local{File: filepath.Join("b", "pen.conf"), StartLines: map[string]string{"cluster_key": "cluster_key k"}}
	if err := Save(filepath.Join("a", "new.conf"), state.New().View(), l, noon); err != nil {
		t.Fatal(err)
	}
	if text := string(mustRead(t, "a/new.conf")); !strings.Contains(text, "\ncluster_key "+abs+"\n") || l.StartLines["cluster_key"] != "cluster_key k" {
		t.Errorf("got\n%s", text)
	}
}

func TestAClusterChoosesByHash(t *testing.T) {
	for _, c := range []struct {
		conf string
		want state.Hash
	}{
		{"", state.HashMachine},
		{"timeout 4\n", state.HashMachine},
		{"hash\n", state.HashOn},
		{"hash compat\n", state.HashCompat},
		{"hash machine\n", state.HashMachine},
		{"no hash\n", state.HashOff},
		{"roundrobin\n", state.HashOff},
		{"weight\n", state.HashOff},
		{"prio\n", state.HashOff},
		{"no prio\nno weight\n", state.HashMachine},
		{"prio\nno prio\n", state.HashMachine},
		{"service other\nprio\n", state.HashMachine},
		{"no service default\n", state.HashMachine},
		{"no service default\nno hash\n", state.HashOff},
	} {
		p := plan(t, read(t, c.conf+"cluster shop\n"))
		if got := p.View.Service("default").Hash; got != c.want {
			t.Errorf("%q: got %v, want %v", c.conf, got, c.want)
		}
		if alone := plan(t, read(t, c.conf)); c.conf != "hash\n" && !strings.HasPrefix(c.conf, "hash ") && alone.View.Service("default").Hash != state.HashOff {
			t.Errorf("%q without a cluster: hash is on", c.conf)
		}
		back := plan(t, read(t, write(t, p.View, p.Local)))
		if d := state.Diff(p.View, back.View); len(d) != 0 {
			t.Errorf("%q: written and read, %v is missing", c.conf, d)
		}
	}
	p := plan(t, read(t, "cluster shop\nservice web\nlisten 80\nservice mail\nlisten 25\nweight\n"))
	if web, mail := p.View.Service("web").Hash, p.View.Service("mail").Hash; web != state.HashMachine || mail != state.HashOff {
		t.Errorf("got %v and %v", web, mail)
	}
}

func TestServicesThatAreThereKeepTheirFirstChoice(t *testing.T) {
	p := planner()
	p.View = plan(t, read(t, "listen 80\nservice web\nlisten 81\n")).View
	p.Local = plan(t, read(t, fixture.Shop)).Local
	for _, mode := range []struct{ running, rebuild bool }{{}, {running: true}, {rebuild: true}} {
		p.Running, p.Rebuild = mode.running, mode.rebuild
		got, err := p.Plan(t.Context(), read(t, "timeout 4\nservice web\ntimeout 4\nservice new\nlisten 82\nservice odd\nno hash\n"))
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string]state.Hash{"default": state.HashOff, "web": state.HashOff, "new": state.HashMachine, "odd": state.HashOff} {
			if hash := got.View.Service(name).Hash; hash != want {
				t.Errorf("%+v: %s: got %v, want %v", mode, name, hash, want)
			}
		}
	}
}

func TestAServiceAddedByCommandChoosesAsTheClusterDoes(t *testing.T) {
	p := planner()
	p.View = plan(t, read(t, "listen 80\n")).View
	for _, c := range []struct {
		local Local
		line  string
		want  string
	}{
		{Local{}, "service web", "service web\nservice web conn_max auto\nservice web clients_max 100000\n"},
		{plan(t, read(t, fixture.Shop)).Local, "service web", "service web\nservice web hash machine\nservice web conn_max auto\nservice web clients_max 100000\n"},
		{plan(t, read(t, fixture.Shop)).Local, "service default", "service default\n"},
		{plan(t, read(t, fixture.Shop)).Local, "no service default", "no service default\nhash machine\nconn_max auto\nclients_max 100000\n"},
	} {
		p.Local = c.local
		s, reply := ParseControl(c.line)
		if reply != nil {
			t.Fatal(reply)
		}
		got, err := p.Ops(t.Context(), s)
		if err != nil || ops(got) != c.want {
			t.Errorf("%s: got %q, %v, want %q", c.line, ops(got), err, c.want)
		}
	}
	m := state.New()
	m.Apply(state.Command{Ops: []state.Op{state.SetLevel{Level: state.NewestLevel}}})
	p.View = m.View()
	s, _ := ParseControl("service web")
	if got, err := p.Ops(t.Context(), s); err != nil || ops(got) != "service web\nservice web hash machine\nservice web conn_max auto\nservice web clients_max 100000\n" {
		t.Errorf("when all nodes know it: got %q, %v", ops(got), err)
	}
	s, _ = ParseControl("service gone timeout 4")
	if _, err := p.Ops(t.Context(), s); err == nil {
		t.Error("a service that is not there was changed")
	} else if refused, ok := asRefused(err); !ok || refused.Reply != "error: unknown service \"gone\"; services: default\n" {
		t.Errorf("got %v", err)
	}
}

func TestDiffers(t *testing.T) {
	base := plan(t, read(t, fixture.Shop)).Local.Membership
	for conf, want := range map[string]string{
		fixture.Shop: "",
		fixture.Shop + "timing lan\npreempt never":                   "",
		fixture.Shop + "cluster store":                               "cluster",
		fixture.Shop + "cluster_key other":                           "cluster_key",
		fixture.Shop + "peers 10.0.0.13 10.0.0.12:7950 10.0.0.11":    "",
		fixture.Shop + "peers 10.0.0.11 10.0.0.12 10.0.0.13:witness": "peers",
		fixture.Shop + "vip 10.0.0.9/24":                             "vip",
		fixture.Shop + "self 10.0.0.11":                              "self",
		fixture.Shop + "timing wan\npreempt 5":                       "timing preempt",
		fixture.Shop + "notify /bin/true":                            "notify",
		"listen 80":                                                  "cluster cluster_key peers vip",
	} {
		if got := strings.Join(base.Differs(plan(t, read(t, conf+"\n")).Local.Membership), " "); got != want {
			t.Errorf("%q: got %q, want %q", conf, got, want)
		}
	}
	two := plan(t, read(t, fixture.Shop+"vip 10.0.0.9/24\n")).Local.Membership
	other := two
	other.VIPs = []VIP{two.VIPs[1], two.VIPs[0]}
	if d := two.Differs(other); d != nil {
		t.Errorf("another order: got %v", d)
	}
	if (Membership{}).Timing() != DefaultHeartbeat || (Membership{Cluster: "x"}).Differs(Membership{Cluster: "x", Heartbeat: DefaultHeartbeat}) != nil {
		t.Error("no timing is not the default")
	}
}
