package checks

import (
	"fmt"
	"strings"
	"testing"

	"pen/internal/config/internal/fixture"
)

func TestSoundRestrictionsHaveNoFinding(t *testing.T) {
	for _, text := range []string{fixture.Restricted, fixture.Conditional} {
		if report := examined(t, text); len(report) > 0 {
			t.Errorf("got %v", report)
		}
	}
}

func TestTheWordHostNeedsARule(t *testing.T) {
	const line = "service a path /b auth forward sso / host Remote-User except /b/c\n"
	for rule, want := range map[string]int{"": 1, "service sso header request set host sso.test\n": 0} {
		p, statements := load(t, fixture.Restricted+line+rule)
		if report := (Checker{}).Examine(p, statements); len(report) != want || !report.OK() {
			t.Errorf("%q: got %v, want %d warnings", rule, report, want)
		}
	}
}

// Neither an edition nor the statements are needed, and a start is no excuse.
func TestRestrictionsThatCannotActAreErrors(t *testing.T) {
	for _, c := range []struct {
		more, want string
		ofText     bool
	}{
		{"service a no http", "auth needs http", false},
		{"service a protocol udp", "auth needs http", false},
		{"service a dummy", "auth needs http", false},
		{"service b\nlisten 81\nserver a 10.0.0.3:80", "service b: auth needs http", false},
		{"service a listen /run/a", "no effect on a Unix socket", false},
		{"no acl office", "needs an access list with entries", false},
		{"no service sso", "asks the unknown service sso", false},
		{"respond 200", "can admit nobody", false},
		{"path /a deny", "no effect on the queries", false},
		{"service default path /a deny", "no effect outside a service", false},
		{"service a auth basic /other", "auth is set twice", true},
		{"defaults\npath /a deny", "no new service follows", true},
	} {
		p, statements := load(t, fixture.Restricted+c.more+"\n")
		if !c.ofText {
			statements = nil
		}
		if report := (Checker{}).Examine(p, statements); report.OK() || !strings.Contains(fmt.Sprint(report), c.want) {
			t.Errorf("%q: got %v, want the error %q", c.more, report, c.want)
		}
	}
}

func TestAPatternAsAPathIsRefusedWithItsEscape(t *testing.T) {
	for pattern, escaped := range fixture.PatternsAsPaths {
		wantFault(t, "path "+pattern, "or "+strings.Fields(escaped)[0]+" if you mean")
		wantFault(t, "path "+escaped, "")
	}
}

func TestRealPathsNeedNoEscape(t *testing.T) {
	for _, path := range fixture.RealPaths {
		wantFault(t, "path "+path+" deny", "")
	}
}

func TestFindingsAboutConditions(t *testing.T) {
	const (
		wrong = "error"
		fault = "fault"
		hint  = "warning"
	)
	for _, c := range []struct{ more, kind, want string }{
		{"no acl office\nservice a no path /admin client_acl unless method GET OPTIONS", wrong, "needs an access list with entries"},
		{"acl bad deny 10.0.0.1\nservice b path /a deny unless client bad", wrong, "refuses unlisted clients"},
		{"acl bad deny 10.0.0.1\nservice b path /a deny if client bad", wrong, "refuses unlisted clients"},
		{"acl office deny 0.0.0.0/0", wrong, "refuses unlisted clients"},
		{"acl office deny all", "", ""},
		{"service front listen /run/a\nservice a no path /admin client_acl unless method GET OPTIONS\n" +
			"service a no path /login request_rate if header User-Agent Old Bot/1.0;", wrong, "cannot test clients on a Unix socket"},
		{"service a auth basic /other unless client office", wrong, "auth unless client office is set twice"},
		{"service a auth basic /other if client office", "", ""},
		{"service b path /a auth forward sso / unless clinet office", fault, "`unless clinet office` is no valid condition"},
		{"service b path / deny if header X-Real-IP 10.", fault, "can never match"},
		{"service a path / deny if header Remote-User eve", fault, "auth forward reserves Remote-User"},
		{"service b path / deny if header Remote-User eve", "", ""},
		{"service front header request set X-Debug 1", fault, "service front sets X-Debug"},
		{"service b path / deny if header User-Agent GPTBot CCBot", hint, "is one phrase"},
		{`service b path / deny if header User-Agent "GPTBot"`, fault, "would be part of the text"},
		{"service b path / deny if header User-Agent crawlers.txt", fault, "write `header User-Agent in crawlers.txt`"},
		{"service b path / deny if header !X-Token", fault, "! would be part of the header's name"},
		{"service b path / deny if header X-Token !a", "", ""},
		{"service b path / deny if header User-Agent GPTBot|CCBot", fault, "not a regular expression"},
		{`service b path / deny if header Sec-CH-UA "Bot";v=`, "", ""},
		{"service b auth bearer /keys", hint, "no effect beside the same line without a condition"},
		{"service b auth bearer /more", "", ""},
		{"service b no auth", hint, "no auth removes nothing, and leaves `auth unless method OPTIONS`"},
		{"service b auth bearer /keys\nservice b no auth", "", ""},
	} {
		report := examined(t, fixture.Conditional+c.more+"\n")
		kind := ""
		for _, f := range report {
			if strings.Contains(f.What, c.want) {
				kind = f.Severity
				if f.Strict {
					kind = fault
				}
			}
		}
		if kind != c.kind {
			t.Errorf("%q: got %v, want the %s %q", c.more, report, c.kind, c.want)
		}
	}
}

func TestPasswordAndKeyCannotCoverOneRequest(t *testing.T) {
	const site = "acl office permit 192.0.2.0/24\nservice front\nlisten 80\nhttp\nserver a 10.0.0.1:80\n%s\n" +
		"service other\nserver c 10.0.0.3:80\nservice to\nserver b 10.0.0.2:80\n%s\n"
	const byName = "route a.test to\n"
	for _, c := range []struct {
		front, to string
		want      int
	}{
		{byName, "auth basic /u\npath /api auth bearer /k", 1},
		{byName, "auth bearer /k\npath /admin auth basic /u", 1},
		{byName, "auth basic /u\npath /api auth basic /v", 0},
		{byName, "auth bearer /k\npath /api auth bearer /l", 0},
		{byName, "auth basic /u except /api\npath /api auth bearer /k", 0},
		{byName, "auth bearer /k except /admin\npath /admin auth basic /u", 0},
		{"route */api to\nauth basic /u except /api", "path /api* auth bearer /k", 0},
		{"route */api* to\nauth basic /u except /api", "path /api auth bearer /k", 0},
		{byName, "auth basic /u except =/api\npath /api auth bearer /k", 1},
		{byName, "auth basic /u except /api/v1\npath /api auth bearer /k", 1},
		{byName, "auth basic /u except /api\npath /api* auth bearer /k", 1},
		{byName, "path /api auth basic /u\npath /apiary auth bearer /k", 0},
		{byName, "path /api auth basic /u\npath /API.v2 auth bearer /k", 1},
		{byName, "path /api* auth basic /u\npath /apiary auth bearer /k", 1},
		{byName, "path /*.php auth basic /u\npath /api auth bearer /k", 1},
		{byName, "auth basic /u if method GET\nauth bearer /k unless method GET", 0},
		{byName, "auth basic /u if client office\nauth bearer /k unless client office", 0},
		{byName, "auth basic /u if client office\nauth bearer /k unless method GET", 1},
		{byName + "auth basic /u", "auth bearer /k", 1},
		{byName + "auth bearer /k", "auth basic /u", 1},
		{"divert method PUT to\nauth basic /u", "auth bearer /k", 1},
		{"route */api to\npath /admin auth basic /u", "auth bearer /k", 0},
		{"route */api to\nauth basic /u except /api", "auth bearer /k", 0},
		{"route */api to strip\npath /api/a auth basic /u", "path /a auth bearer /k", 1},
		{"route */api to strip\npath /api/b auth basic /u", "path /a auth bearer /k", 0},
		{byName + "route a.test/api other\npath /api auth bearer /k", "auth basic /u", 0},
		{byName + "route b.test/api other\npath /api auth bearer /k", "auth basic /u", 1},
	} {
		report := examined(t, fmt.Sprintf(site, c.front, c.to))
		if got := strings.Count(fmt.Sprint(report.Lenient().Err()), "both a password and a key"); got != c.want {
			t.Errorf("%q and %q: got %v, want %d errors", c.front, c.to, report, c.want)
		}
	}
}
