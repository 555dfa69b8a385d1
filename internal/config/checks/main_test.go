package checks

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"pen/internal/config"
)

func planOf(t *testing.T, text string) *config.Plan {
	t.Helper()
	p := plan(t, read(t, strings.ReplaceAll(text, "; ", "\n")))
	p.Local.Mentioned = p.Mentioned
	return p
}

// shop begins the configuration of a cluster that is as it should be.
const shop = "cluster shop\ncluster_key k\npeers 10.0.0.11 10.0.0.12 10.0.0.13\nvip 10.0.0.10/24\n"

// planned is what a file gives that a node reads which has nothing yet.
func planned(t *testing.T, text string) *config.Plan {
	t.Helper()
	statements, err := config.ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	p, err := config.Planner{Resolve: names, Now: noon}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func writtenPlan(t *testing.T, plan *config.Plan) string {
	t.Helper()
	var b strings.Builder
	if err := config.Write(&b, plan.View, plan.Local, time.Unix(1000, 0)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

const shopService = "service shop\nserver 0 address 10.0.0.1 port 80\n"

const restricted = `acl office permit 192.0.2.0/24
defaults
auth basic /all
path /.git/ deny
service a
listen 80
http
path / auth forward sso /check?a Remote-User Remote-Groups except /oauth2 =/ /c$/
path /admin client_acl office
path /admin auth basic /admins
path /login* request_rate 10/60 count
path /voil%c3%a0%20é deny except /voilà%20é/a
header response replace Location http:// https://
header response append Set-Cookie ; $Secure
server a 10.0.0.1:80
service sso
no auth
no path /.git deny
server a 10.0.0.2:80
`

const conditional = `acl office permit 192.0.2.0/24
service front
listen 80
http
route a.test a
route b.test b
path / deny if method TRACE
service a
path /api deny unless method GET
path /api deny if header X-Debug
path / deny if header User-Agent in /Crawlers except /robots.txt
path /login request_rate 1/60 count if header User-Agent Old Bot/1.0;
path /admin client_acl office unless method OPTIONS GET
auth basic /users unless client office except /hook
auth forward sso /check Remote-User if method PUT
server a 10.0.0.1:80
service b
auth bearer /keys unless method OPTIONS
server b 10.0.0.2:80
service sso
server c 10.0.0.3:80
`

// noon is the time of all commands here.
var noon = time.Date(2026, 11, 22, 12, 0, 0, 0, time.Local)

// names is a resolver for tests: it knows two names and no others.
func names(_ context.Context, host string) ([]netip.Addr, error) {
	switch host {
	case "www1":
		return []netip.Addr{netip.MustParseAddr("10.0.1.1")}, nil
	case "www6":
		return []netip.Addr{netip.MustParseAddr("2001:db8::6")}, nil
	}
	return nil, errors.New("no such host")
}

func planner() config.Planner { return config.Planner{Resolve: names, Now: noon} }

// read parses a file that has to be good.
func read(t rapid.TB, text string) []config.Statement {
	t.Helper()
	statements, err := config.ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatalf("parse: %v", err)
	}
	return statements
}

// plan carries statements out on a new state.
func plan(t *testing.T, statements []config.Statement) *config.Plan {
	t.Helper()
	p, err := planner().Plan(t.Context(), statements)
	if err != nil {
		t.Fatalf("plan: %v", err)
	}
	return p
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	values := cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{})
	if d := cmp.Diff(want, got, values); d != "" {
		t.Errorf("%s: got + want -\n%s", what, d)
	}
}

// put writes files into a new directory and goes there.
func put(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
