package checks

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

func TestAddressNeedsNoListener(t *testing.T) {
	for _, more := range []string{"", "track 8008 http /primary\ntrack_expect one\n", "track 5432 postgres primary\ntrack_user ann\ntrack link eth1\n"} {
		if r := checked(t, fixture.Shop+more); len(r) != 0 {
			t.Errorf("%q: got %v", more, r)
		}
	}
}

func TestCheckFindsInTracks(t *testing.T) {
	for conf, want := range map[string]string{
		fixture.Shop + "server 0 address 10.0.1.1 port 80\n":                 "error: no listener",
		goodConf80 + "track 80 tcp\n":                                        "3:1: error: track: only in a cluster",
		"cluster a\ncluster_key k\npeers 10.0.0.1\ntrack 80 tcp\n":           "4:1: error: track decides which node holds the virtual addresses, and there is none",
		fixture.Shop + "track http /up\n":                                    "5:7: error: track: the port is missing before http",
		fixture.Shop + "track 80\n":                                          "error: track: a check is one of tcp,",
		fixture.Shop + "track 70000 tcp\n":                                   `5:7: error: track: "70000" is not a port`,
		fixture.Shop + "track 80 none\n":                                     "5:10: error: track: none checks nothing",
		fixture.Shop + "track 80 exec /bin/true\n":                           "error: track: exec takes no port",
		fixture.Shop + "track exec check\n":                                  `5:12: error: track: exec: "check" is not the absolute path`,
		fixture.Shop + "track exec /bin/true a\\x00\n":                       "5:22: error: track: a\\x00: an argument cannot contain a zero byte",
		fixture.Shop + "track link a b\n":                                    "error: track: link takes the name of one interface",
		fixture.Shop + "track 10.0.0.10:80 tcp\n":                            "5:1: error: track 10.0.0.10:80 tcp asks the virtual address",
		fixture.Shop + "track 80 tcp\ntrack 80 tcp\n":                        "6:1: error: track 80 tcp is given twice",
		fixture.Shop + strings.Repeat("track 80 tcp\n", config.MaxTracks+1):  "37:1: error: more than 32 track lines",
		fixture.Shop + "track_fall 3\n":                                      "5:1: error: track_fall has no effect without track",
		fixture.Shop + "track 80 tcp\ntrack_user ann\n":                      "6:1: error: track_user has no effect without a mysql",
		fixture.Shop + "track 5432 postgres primary\ntrack_all_down serve\n": "5:1: error: with track_all_down serve, clients reach a standby",
	} {
		var b strings.Builder
		if err := checked(t, conf).WriteText(&b); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q: want %q in\n%s", conf, want, b.String())
		}
	}
}

func TestSurviveIsReportedWhereItCannotWork(t *testing.T) {
	const (
		cluster = "cluster shop\ncluster_key k\npeers 10.0.0.11 10.0.0.12 10.0.0.13\nvip 10.0.0.10/24\nlisten 80\n"
		none    = "survive has no effect "
	)
	sameSubnet := func(virtual []netip.Addr, server netip.Addr) netip.Addr {
		if netip.PrefixFrom(virtual[0], 24).Contains(server) {
			return virtual[0]
		}
		return netip.Addr{}
	}
	checker := Checker{Machine: func(p *config.Plan, _ Faults) (all []config.Problem) {
		if s := p.View.Service(""); config.SurviveObstacle(s, &p.Local) == "" {
			if err := config.CheckSurviveSources(s, &p.Local, sameSubnet); err != nil {
				all = append(all, config.Problem{Service: s.Name, Keyword: "survive", Err: fmt.Errorf("survive: %w", err), Warning: true})
			}
		}
		return all
	}}
	const resets = "survive only resets the clients of a failed holder "
	for text, want := range map[string]string{
		cluster:                  "",
		cluster + "protocol udp": "",
		cluster + "proxy_out v2\nsource 10.0.0.10": "",
		"listen 80":                       none + "without a cluster and a vip",
		cluster + "http":                  resets + "with http: only this node knows the state of the requests",
		cluster + "ssl_certificate a.pem": resets + "with TLS that pen terminates: only this node has its keys",
		cluster + "ssl_servers insecure":  resets + "with ssl_servers: only this node has the keys",
		cluster + "source 10.0.0.11":      resets + "with source 10.0.0.11, which is not a virtual address",
		cluster + "transparent":           resets + "with transparent: the servers' connections must come from a virtual address",
		cluster + "listen 10.0.0.11:80":   none + "with listen 10.0.0.11:80, which is not a virtual address",
		cluster + "dsr_if eth0":           none + "with dsr_if",
		cluster + "route a.test a\nservice a\ndummy\nservice default":                    none + "on route a.test: service a needs its own survive",
		cluster + "server 1 address 10.0.1.1 port 80\nserver 2 address 10.0.1.1 port 81": "survive: no virtual address leads to 10.0.1.1",
	} {
		p, statements := load(t, text+"\nserver 0 address 10.0.0.21 port 80\nsurvive\n")
		got := slices.DeleteFunc(checker.Examine(p, statements), func(f config.Finding) bool { return !strings.HasPrefix(f.What, "survive") })
		switch {
		case want == "" && len(got) == 0:
		case len(got) != 1 || got[0].What != want || got[0].Strict != strings.HasPrefix(want, none+"with") || got[0].Line != statements[len(statements)-1].Pos.Line:
			t.Errorf("%q: got %v, want the finding %q at the line of survive", text, got, want)
		}
	}
}

func TestCheckOfStandbysAndUsers(t *testing.T) {
	const ownPort = "asks pen's own service default"
	for text, want := range map[string]string{
		"listen *:80\nserve_standby\ntrack 80 http /":      "",
		"listen *:80\ntrack 80 http /":                     ownPort,
		"listen :::80\ntrack [::1]:80 tcp":                 ownPort,
		"listen 127.0.0.1:80\ntrack localhost:80 tcp":      ownPort,
		"listen /run/a\ntrack /run/a http /":               ownPort,
		"listen *:53\nprotocol udp\ntrack 53 dns a.b":      ownPort,
		"listen *:53\nprotocol udp\ntrack 53 tcp":          "",
		"listen *:80\ntrack 192.0.2.1:80 tcp":              "",
		"listen 80\ntrack 80 tcp":                          "", // another program can have that port on loopback
		"listen 127.0.0.1:81\nserve_standby\ntrack 81 tcp": "",
		"listen 80\nserve_standby":                         "only on virtual addresses: use listen *:80",
		"listen 80 90-99\nserve_standby":                   "use listen *:80 90-99",
		"listen *:80\nserve_standby\ntransparent":          "would reply to the holder",
		"listen *:80\nserve_standby\nsource 10.0.0.10":     "would reply to the holder",
		"listen 80\ntrack exec /a\ntrack_run_as root":      "",
		"listen 80\ntrack link a\ntrack_run_as root":       "track_run_as has no effect without track exec",
		"listen 80\nnotify_run_as root":                    "notify_run_as has no effect without notify",
	} {
		got := ""
		for _, f := range checked(t, fixture.Shop+"server 0 address 10.0.1.1 port 80\n"+text+"\n") {
			if strings.Contains(f.What, "serve_standby") || strings.Contains(f.What, "run_as") || strings.Contains(f.What, "not move") || f.Severity == config.SeverityError {
				got += f.What
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// TestCheckReach: who is told that no other node can try the servers.
func TestCheckReach(t *testing.T) {
	const what = ": no other node can try these servers as the holder does, so a holder that is cut off from them keeps the address"
	alone := strings.Replace(fixture.Shop, "10.0.0.12 10.0.0.13", "10.0.0.12:witness 10.0.0.13:witness", 1)
	for _, c := range []struct{ conf, want string }{
		{fixture.Shop + goodConf, ""},
		{fixture.Shop + goodConf + "source 10.0.0.10\n", "pen.conf:7:1: warning: source" + what},
		{fixture.Shop + goodConf + "transparent\n", "pen.conf:7:1: warning: transparent" + what},
		{fixture.Shop + "service web\n" + goodConf + "source 10.0.0.10\n", "pen.conf:8:1: warning: service web: source" + what},
		{alone + goodConf + "source 10.0.0.10\n", ""},
		{goodConf + "source 10.0.0.10\n", ""},
	} {
		got := ""
		for _, f := range checked(t, c.conf) {
			if strings.Contains(f.What, what) {
				got = f.String()
			}
		}
		if got != c.want {
			t.Errorf("%s\ngot  %q\nwant %q", c.conf, got, c.want)
		}
	}
}
