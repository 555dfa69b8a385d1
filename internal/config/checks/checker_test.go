package checks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

// checked is the report on a file with a command line before it.
func checked(t *testing.T, text string, args ...string) config.Report {
	t.Helper()
	fixture.Put(t, map[string]string{"pen.conf": text})
	line, err := config.ParseArgs(append(args, "-F", "pen.conf"))
	if err != nil {
		t.Fatal(err)
	}
	return Checker{Resolve: fixture.Resolve}.Check(t.Context(), line)
}

const goodConf = "listen 8080\nserver 0 address 10.0.0.1 port 80\n"

func TestCheckFindsNothingInWhatIsGood(t *testing.T) {
	if r := checked(t, goodConf+"control 8888\n"); len(r) != 0 {
		t.Errorf("got %v", r)
	}
	if r := checked(t, "", "8080", "10.0.0.1:80", "/run/app.sock"); len(r) != 0 {
		t.Errorf("got %v", r)
	}
}

// A line that was copied and not changed takes the first one's place. What sets a server
// in several lines, or a default anew, is meant.
func TestCheckFindsWhatIsSetTwice(t *testing.T) {
	for _, c := range []struct{ conf, want string }{
		{"server 0 address 10.0.0.2 port 80\n", `pen.conf:3:10: warning: server 0 address is set twice, and "10.0.0.1" of line 2 does not count: another server has another number`},
		{"server 0 port 81\n", `pen.conf:3:10: warning: server 0 port is set twice, and "80" of line 2 does not count: keep one`},
		{"listen 8081\n", `pen.conf:3:1: warning: listen is set twice, and "listen 8080" of line 1 does not count: for both ports write ` + "`listen 8080 8081`, or give each a `service` of its own"},
		{"listen 9000-9100\n", `pen.conf:3:1: warning: listen is set twice, and "listen 8080" of line 1 does not count: for both ports write ` + "`listen 8080 9000-9100`, or give each a `service` of its own"},
		{"listen 8443\nssl_certificate a.pem\n", `pen.conf:3:1: error: listen is set twice, and "listen 8080" of line 1 does not count: another listener is a service of its own, see ` + "`service`"},
		{"listen 127.0.0.1:8081\n", `pen.conf:3:1: warning: listen is set twice, and "listen 8080" of line 1 does not count: another listener is a service of its own, see ` + "`service`"},
		{"timeout 4\ntimeout 5\n", `pen.conf:4:1: warning: timeout is set twice, and "timeout 4" of line 3 does not count: keep one`},
		{"include more.conf\n", `more.conf:1:10: warning: server 0 address is set twice, and "10.0.0.1" of pen.conf:2:10 does not count: another server has another number`},
		{"server 0 name a max 1\nserver a max 2\n", `pen.conf:4:10: error: server 0 max is set twice, and "1" of line 3 does not count: keep one`},
		{"server 0 name a\nserver 1 name b address 10.0.0.2 port 80\nserver a max 1\nserver b max 2\n", ""},
		{"server 0 name a\nno server a\nserver 0 address 10.0.0.2 port 80\n", ""},
		{"server 0 max 5\nserver 0 weight 3\nserver 0 address 10.0.0.1\n", ""},
		{"timeout 4\ntimeout 4\nacl 1 permit 10.0.0.1\nacl 1 permit 10.0.0.2\nhash\nno hash\nhash compat\n", ""},
		{"no server 0\nserver 0 address 10.0.0.2 port 80\n", ""},
		{"service web\nlisten 8081\nserver 0 address 10.0.0.2 port 80\ntimeout 9\nservice mail\nlisten 8082\nserver 0 address 10.0.0.3 port 80\ntimeout 8\n", ""},
		{"timeout 4\ninclude timeout.conf\n", ""},
	} {
		fixture.Put(t, map[string]string{"pen.conf": goodConf + c.conf, "more.conf": "server 0 address 10.0.0.2\n", "timeout.conf": "timeout 5\n"})
		line, err := config.ParseArgs([]string{"-F", "pen.conf"})
		if err != nil {
			t.Fatal(err)
		}
		report := Checker{Resolve: fixture.Resolve}.Check(t.Context(), line)
		if got := strings.TrimSpace(fmt.Sprintln(report)); got != "["+c.want+"]" {
			t.Errorf("%q: got %v\nwant %s", c.conf, got, c.want)
		}
	}
}

func TestCheckFinds(t *testing.T) {
	for _, c := range []struct{ conf, want string }{
		{"server 0 address 10.0.0.1 port 80\n", "error: no listener: add `listen PORT`"},
		{"cluster shop\n", "error: no listener: add `listen PORT`; all nodes have the same file, also a witness, which opens none"},
		{"listen 8080\n", "pen.conf:1:1: warning: no servers: no client can be served"},
		{goodConf + "service web\nlisten 127.0.0.1:8080\nserver 0 address 10.0.0.1 port 80\n", "pen.conf:4:1: error: service web: 127.0.0.1:8080 is already used by service default"},
		{goodConf + "service web\nserver 0 address 10.0.0.1 port 80\n", "pen.conf:4:1: warning: service web: server has no effect without listen or a route to this service"},
		{goodConf + "weight\n", "pen.conf:3:1: warning: weight is on and no server has a weight: none will be chosen; give the servers weights, or use another method"},
		{goodConf + "server 0 weight 1\nweight\nprio\n", "pen.conf:4:1: warning: weight has no effect while prio is on: keep one"},
		{goodConf + "hash\nprio\n", "pen.conf:3:1: warning: hash has no effect while weight or prio is on: keep one"},
		{
			goodConf + "server 1 address 10.0.0.2 port 80\nhash\nservice web\nlisten 81\nhash machine\nserver 0 address 10.0.0.2 port 81\nserver 1 address ::ffff:10.0.0.1 port 81\n",
			"pen.conf:4:1: warning: a client may get one machine here and another in service web: with `hash machine` in both it gets the same, or with `follow web` here",
		},
		{goodConf + "server 1 address 10.0.0.1 port 80\n", "pen.conf:3:1: warning: server 1 is the same as server 0"},
		{goodConf + "server 1 max 3\n", "pen.conf:3:1: warning: server 1 has no address"},
		{goodConf + "server 1 address 10.0.0.2\n", "pen.conf:3:1: warning: server 1 has port 0 and is never used"},
		{goodConf + "server 1 address 127.0.0.1 port 8080\n", "pen.conf:3:1: error: server 1 is pen's own listener 8080"},
		{goodConf + "control 8888\nserver 1 address 127.0.0.1 port 8888\n", "pen.conf:4:1: error: server 1 is pen's own control port 8888"},
		{goodConf + "control /run/c\nemergency /run/c\n", "pen.conf:4:1: error: the emergency server is pen's own control port /run/c"},
		{goodConf + "control 10.0.0.1:8888\n", "pen.conf:3:1: error: control 10.0.0.1:8888 is open to the network, and control_acl is list 0, which is empty"},
		{goodConf + "control 8080\n", "pen.conf:3:1: error: control 8080 is already used by service default"},
		{goodConf + "metrics 9100\nserver 1 address 127.0.0.1 port 9100\n", "pen.conf:4:1: error: server 1 is pen's own port for metrics 9100"},
		{goodConf + "metrics 10.0.0.1:9100\n", "pen.conf:3:1: warning: metrics 10.0.0.1:9100 answers only on loopback: control_acl is list 0, which is empty"},
		{goodConf + "metrics 8080\n", "pen.conf:3:1: error: metrics 8080 is already used by service default"},
		{goodConf + "control *:8888\ncontrol_acl 1\nacl 1 permit 10.0.0.1\nmetrics 8888\n", "pen.conf:6:1: error: metrics 8888 conflicts with the control port"},
		{goodConf + "metrics /run/m\n", "pen.conf:3:9: error: metrics: \"/run/m\" is a path, expected [HOST:]PORT"},
		{goodConf + "metrics 10.0.0.1\n", "pen.conf:3:9: error: metrics: \"10.0.0.1\" has no port, expected [HOST:]PORT"},
		{goodConf + "control foo\n", "pen.conf:3:9: error: control: port foo out of range, expected [HOST:]PORT or a path"},
		{goodConf + "client_acl 3\n", "pen.conf:3:1: warning: access list 3 is empty, so it permits everybody: give it an entry, or name list 0"},
		{goodConf + "server 0 acl 11\n", "pen.conf:3:1: warning: server 0 acl 11: there are lists 0 to 9, and those with names"},
		{goodConf + "server 0 max -1\n", "pen.conf:3:1: warning: server 0 max -1: it counts as always full"},
		{goodConf + "abuse 10.0.0.9:80\n", "pen.conf:3:1: warning: the abuse server is never used: client_acl is list 0, which denies nobody"},
		{goodConf + "stubborn\nemergency 10.0.0.9:80\n", "pen.conf:4:1: warning: the emergency server is never used while stubborn is on"},
		{goodConf + "acl 1 permit country SE\n", "pen.conf:3:1: warning: access list 1: country entries match nobody without a database: name one with `geoip_db FILE`"},
		{goodConf + "acl 1 permit country uk\n", "pen.conf:3:1: warning: access list 1: country UK is not a country code, did you mean GB?"},
		{goodConf + "acl 1 permit country ZZ\n", "pen.conf:3:1: warning: access list 1: country ZZ is not a country code (ISO 3166-1)"},
		{goodConf + "acl office permit 10.0.0.0/8\nclient_acl ofice\n", "pen.conf:4:1: error: client_acl ofice: there is no access list of that name, and nobody would be let in"},
		{goodConf + "control_acl office\n", "pen.conf:3:1: error: control_acl office: there is no access list of that name, and nobody would be let in"},
		{goodConf + "server 0 acl office\n", "pen.conf:3:1: error: server 0 acl office: there is no access list of that name, and nobody would be let in"},
		{goodConf + "acl of,fice permit 10.0.0.0/8\n", `pen.conf:3:5: error: "of,fice" for acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter`},
		{goodConf + "transparent\nsource 10.0.0.9\n", "pen.conf:3:1: warning: transparent has no effect: source comes first, and the servers see 10.0.0.9"},
		{goodConf + "timeout 0\n", "pen.conf:3:1: warning: timeout 0: no server can accept in time; write 1 or more"},
		{goodConf + "block\n", `pen.conf:3:1: warning: "block" does nothing; remove it`},
		{goodConf + "server 1 address nosuch port 80\nno resolve\n", "pen.conf:3:1: error: server 1 address nosuch: resolve nosuch: no such host"},
		{goodConf + "tiemout 3\n", `pen.conf:3:1: error: unknown keyword "tiemout", did you mean "timeout"`},
	} {
		var b strings.Builder
		r := checked(t, c.conf)
		if err := r.WriteText(&b); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains("\n"+b.String(), "\n"+c.want+"\n") {
			t.Errorf("%q: want %q in\n%s", c.conf, c.want, b.String())
		}
		if r.OK() == strings.Contains(c.want, "error:") {
			t.Errorf("%q: OK is %v", c.conf, r.OK())
		}
	}
}

func TestAControlACLWithoutLoopbackIsReported(t *testing.T) {
	for more, want := range map[string]int{
		"": 1, "web 8081\n": 1, "metrics *:9100\n": 1, "metrics 10.0.0.9:9100\n": 0, "web 8081\nacl admin permit 127.0.0.0/8\n": 0, "acl admin deny 127.0.0.1\nacl admin deny 10.0.0.0/8\n": 0,
	} {
		r := checked(t, goodConf+"acl admin permit 10.0.0.5\ncontrol_acl admin\n"+more)
		if len(r) != want || !r.OK() || want > 0 && !strings.HasSuffix(r[0].What, "add `acl admin permit 127.0.0.1`") {
			t.Errorf("%q: got %v, want %d warnings", more, r, want)
		}
	}
}

func TestCheckReportsEverythingInOneRun(t *testing.T) {
	r := checked(t, "foo\nlisten 8080\nserver 0 address nosuch port 80\ntimeout x\nweight\nserver 1 address 10.0.0.1 port 80\nno resolve\n")
	var got []string
	for _, f := range r {
		got = append(got, f.String())
	}
	fixture.Equal(t, "report", got, []string{
		`pen.conf:1:1: error: unknown keyword "foo"`,
		`pen.conf:4:9: error: "x" for timeout, expected a number`,
		`pen.conf:3:1: error: server 0 address nosuch: resolve nosuch: no such host`,
		`pen.conf:3:1: warning: server 0 has no address`,
		`pen.conf:5:1: error: weight is on and no server has a weight: none will be chosen; give the servers weights, or use another method`,
	})
}

func TestReportForPrograms(t *testing.T) {
	var b bytes.Buffer
	if err := checked(t, goodConf+"tiemout 3\n").WriteJSON(&b); err != nil {
		t.Fatal(err)
	}
	var got []map[string]any
	if err := json.Unmarshal(b.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	fixture.Equal(t, "JSON", got, []map[string]any{{
		"file": "pen.conf", "line": 3.0, "column": 1.0, "severity": "error", "what": `unknown keyword "tiemout"`, "hint": "timeout",
	}})
	b.Reset()
	if err := checked(t, goodConf).WriteJSON(&b); err != nil || b.String() != "[]\n" {
		t.Errorf("nothing: got %q, %v", b.String(), err)
	}
}

func TestCheckOfAFileThatIsNotThere(t *testing.T) {
	line, _ := config.ParseArgs([]string{"-F", "/nonexistent/pen.conf", "8080"})
	r := Checker{Resolve: fixture.Resolve}.Check(t.Context(), line)
	if r.OK() || r[0].String() != "/nonexistent/pen.conf: error: no such file or directory" {
		t.Errorf("got %v", r)
	}
}

func TestLimitsAreComparedOnlyWithAConnMaxThatWasGiven(t *testing.T) {
	for given, want := range map[string]int{"": 0, "conn_max 500\n": 3} {
		if got := examined(t, given+"listen 8080\nserver 0 address 10.0.0.1 port 80 max 9\nqueue 1000\nidlers 300\nclient_conn_max 600\n"); len(got) != want {
			t.Errorf("%q: %v, want %d warnings", given, got, want)
		}
	}
}

func TestALongOptionIsJudgedLikeItsLine(t *testing.T) {
	for args, wantOK := range map[string]bool{
		"--ssl-servers-ca-file ca.pem":        false,
		"--health tcp --health-interval 2000": false,
		"--health tcp --health-interval 2":    true,
		"-G ca.pem":                           true, // the classic pen accepts these two
		"-t 5000":                             true,
	} {
		if got := checked(t, goodConf, strings.Fields(args)...); got.OK() != wantOK {
			t.Errorf("%s: got %v, want it accepted: %t", args, got, wantOK)
		}
	}
}

func TestCheckNamesTheWaysRoundAStoppedServer(t *testing.T) {
	for text, want := range map[string]bool{
		goodConf + "resolve 10\nserver b gone:80\n": true,
		goodConf + "no resolve\nserver b gone:80\n": false,
		goodConf + "resolve 10\nsource gone\n":      false,
	} {
		report := checked(t, text)
		if report.OK() {
			t.Errorf("%q: got %v, want an error", text, report)
		}
		for _, way := range []string{"--offline", "penctl apply FILE check"} {
			if got := strings.Contains(fmt.Sprint(report), way); got != want {
				t.Errorf("%q: got %v, want %q in it: %t", text, report, way, want)
			}
		}
	}
}

func TestANameThatDoesNotResolveBlocksNoUpgrade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pen.conf")
	line, err := config.ParseArgs([]string{"--check", "-F", file})
	if err = errors.Join(err, os.WriteFile(file, []byte(goodConf+"server b gone:80\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	noLookup := func(context.Context, string) ([]netip.Addr, error) { return nil, errors.New("no such host") }
	for _, starting := range []bool{true, false} {
		if report := (Checker{Resolve: noLookup, Starting: starting}).Check(t.Context(), line); report.OK() != starting {
			t.Errorf("starting %t: got %v", starting, report)
		}
	}
}

func TestCheckWarnsOfLocalLinesInASiteFile(t *testing.T) {
	for name, want := range map[string]bool{"site.conf": true, "pen.conf": false} {
		file := filepath.Join(t.TempDir(), name)
		os.WriteFile(file, []byte("listen 80\ndummy\ndebug 1\n"), 0o600)
		line, err := config.ParseArgs([]string{"--check", "--offline", "-F", file})
		if err != nil {
			t.Fatal(err)
		}
		report := Checker{}.Check(t.Context(), line)
		if !report.OK() || strings.Contains(fmt.Sprint(report), "penctl apply refuses") != want {
			t.Errorf("%s: got %v, want the warning: %t", name, report, want)
		}
	}
}

func FuzzChecks(f *testing.F) {
	f.Add("listen [::]:443\nhttp\nidle_timeout 1h30m\ntracking 2d\nhealth tcp\nhealth_interval 500ms\nserver a 10.0.0.1:80\n")
	f.Add("defaults\ntimeout 5min\nservice a\nlisten 80\nhttp\nhealth tcp\nemergency 10.0.0.9:80\nroute */b b\nservice b\nserver a 10.0.0.1:80\n")
	f.Add("cluster a\npeers 10.0.0.1\nvip 10.0.0.9/24\npreempt 1m\ndrain_timeout 1.5h\nno header request Forwarded\nedition 2027\n")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "include") {
			t.Skip("files are another's matter")
		}
		statements, err := config.ParseReader("f", strings.NewReader(text))
		p, errs := planner.PlanPartly(t.Context(), statements)
		for _, found := range (Checker{}).examine(p, statements, err != nil || len(errs) > 0) {
			if found.What == "" {
				t.Errorf("a finding without a text: %+v", found)
			}
		}
	})
}
