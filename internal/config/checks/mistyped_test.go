package checks

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

const siteWithHTTP = "service site\nlisten 80\nhttp\nserver a 10.0.0.1:80\n"

// wantFault checks that a line of siteWithHTTP has one fault with a text, or none if that is empty.
func wantFault(t *testing.T, line, want string) {
	t.Helper()
	var got []string
	for _, f := range examined(t, siteWithHTTP+line+"\n") {
		if f.Strict {
			got = append(got, f.What)
		}
	}
	if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
		t.Errorf("%s: got the faults %q, want %q", line, got, want)
	}
}

func TestAnIdleLineIsRefusedForItsWordsToo(t *testing.T) {
	wantFault(t, "service spare\nserver a 10.0.0.2:80\npath /a/:id deny", "is taken literally")
}

func TestEachOptionIsJudgedByItsOwnPath(t *testing.T) {
	for _, options := range [][]string{
		{"--path", "/:id deny", "--path", "/b deny"},
		{"--path", "/b deny", "--path", "/:id deny"},
		{"-O", "path /:id deny", "-O", "path /%3Aa deny"},
	} {
		line, err := config.ParseArgs(append(options, "-H", "80", "10.0.0.1:80"))
		if err != nil {
			t.Fatal(err)
		}
		if got := (Checker{}).Check(t.Context(), line); len(got) != 1 || !strings.HasPrefix(got[0].What, "path /:id deny is taken literally") {
			t.Errorf("%q: got %v, want one fault, of /:id", options, got)
		}
	}
}

func TestWordsOfOtherProgramsAreNoFreeText(t *testing.T) {
	const condition, ignored = "takes no condition", "browsers would ignore"
	for line, want := range map[string]string{
		"header request set X-Staff 1 if client office":         condition,
		"header request set X-Staff 1  if  is_office":           condition,
		"header request add X-Staff 1 if { src 10.0.0.0/8 }":    condition,
		"header response set X-A 1 unless !office secure":       condition,
		"respond 403 unless client office":                      condition,
		"respond 403 ask us if you like unless method GET":      condition,
		"respond 503 come back later if you can":                "",
		"respond 503 try again if necessary.":                   "",
		"respond 503 try again If necessary":                    "",
		`respond 503 try again \x69f necessary`:                 "",
		"respond 200 <script>if (a) { b() }</script>":           "",
		"header response set X-Motif motif a":                   "",
		"header response set Vary if":                           "",
		`header response set X-Frame-Options "DENY"`:            ignored,
		"header response add x-frame-options 'DENY'":            ignored,
		"header response set X-Frame-Options DENY always":       ignored,
		"header response set Cache-Control no-store always;":    ignored,
		"header response set X-Frame-Options DENY":              "",
		`header response set Clear-Site-Data "cache"`:           "",
		`header response set Cache-Control no-cache="Cookie"`:   "",
		`header request set Cache-Control "a"`:                  "",
		"header response set Content-Security-Policy a 'self'":  "",
		"header response replace Content-Security-Policy 'a' b": "",
	} {
		wantFault(t, line, want)
	}
}

// warningsWith counts the warnings about a valid file that contain part.
func warningsWith(t *testing.T, text, part string) (n int) {
	t.Helper()
	for _, f := range examined(t, text) {
		if f.Severity == config.SeverityWarning && f.Line > 0 && strings.Contains(f.What, part) {
			n++
		}
	}
	return n
}

func TestCheckOfValuesThatACommentCuts(t *testing.T) {
	for lines, want := range map[string]int{
		`respond 200 <p style="color: #fff">x</p>`:                               1,
		"header response set X-Rank we are #1":                                   1,
		"health http / 200 body ok #1":                                           1,
		"defaults\nrespond 200 a #b\nservice a\nlisten 81\nservice b\nlisten 82": 1,
		`respond 200 color:#fff \x23fff # a #comment`:                            0,
		"respond 404 ## gone":                                                    0,
		"timeout 5 #seconds":                                                     0,
	} {
		if got := warningsWith(t, "listen 80\nhttp\n"+lines+"\n", "begins a comment"); got != want {
			t.Errorf("%s: got %d warnings, want %d", lines, got, want)
		}
	}
}

func TestTheLogHidesACommentThatMayBePartOfASecret(t *testing.T) {
	for _, comment := range []string{"#Token-1", "#" + strings.Repeat("Token-1", 3), "#" + strings.Repeat("Token-1", 30)} {
		report := examined(t, siteWithHTTP+"header request set Authorization Bearer "+comment+"\n")
		if len(report) != 1 || !strings.Contains(report[0].What, "#Token-1") {
			t.Fatalf("%s: got %v, want a warning that quotes it for the requester", comment, report)
		}
		if got := config.SecretsOf(nil).HideFindings(report)[0].What; strings.Contains(got, "Token") {
			t.Errorf("%s: got %q, want no secret", comment, got)
		}
	}
}

func TestATimeThatLooksLikeMillisecondsNeedsItsUnit(t *testing.T) {
	const site = "cluster a; cluster_key k; peers 10.0.0.11 10.0.0.12; vip 10.0.0.10/24; track 81 tcp; service a; listen 80; http; health tcp; server a 10.0.0.1:80; "
	for keyword, lowest := range map[string]int{
		"timeout": 100, "health_interval": 100, "health_fast_interval": 100, "health_timeout": 100,
		"track_interval": 100, "track_fast_interval": 100, "track_timeout": 100, "response_timeout": 1000,
	} {
		bare := fmt.Sprint(keyword, " ", lowest)
		got, report := findingsOf(t, Checker{}, site+bare+" # from haproxy")
		if want := fmt.Sprintf("write %dms, or %[1]ds", lowest); len(got) != 1 || !strings.HasSuffix(got[0], want) || len(report.Strict()) != 1 {
			t.Errorf("%s: got %q, want a fault that says %q", bare, got, want)
		}
		for _, line := range []string{bare + "s", bare + "0ms", fmt.Sprint(keyword, " ", lowest-1), "idle_timeout 5000"} {
			if got, _ := findingsOf(t, Checker{}, site+line); got != nil {
				t.Errorf("%s: got %q, want no finding", line, got)
			}
		}
		p := running(t, site+bare+"s")
		var draft config.Draft
		var saved, brief, drafted strings.Builder
		added := draft.Add("", strings.Fields(bare)...)
		_, err := draft.WriteTo(&drafted)
		if err := errors.Join(added, err, config.Write(&saved, p.View, p.Local, fixture.Noon), config.WriteBrief(&brief, p.View, p.Local, CommentOutIdle)); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{saved.String(), brief.String(), drafted.String()} {
			if !strings.Contains("\n"+text, "\n"+bare+"s\n") {
				t.Errorf("want %ss in\n%s", bare, text)
			}
		}
	}
	if got, report := findingsOf(t, Checker{}, "listen 80; server 0 address 10.0.0.1 port 80; timeout 5000"); len(got) != 1 || !report.OK() {
		t.Errorf("a classic file: got %v, want a warning", report)
	}
}

func TestCheckOfRules(t *testing.T) {
	const server = "server 0 address 10.0.0.2 port 80\n"
	for text, want := range map[string]string{
		"http\nrespond 200\n":                                  "",
		"http\nroute * gone\nservice gone\nredirect to /\n":    "",
		"respond 200\n":                                        "2 error: respond needs http",
		"route * gone\nservice gone\nredirect to /\n":          "4 error: service gone: redirect needs http",
		"http\nrespond 200\nredirect to /\n":                   "3 error: respond and redirect to both",
		"header request remove A\n" + server:                   "2 error: header needs http",
		"cookie a\n" + server:                                  "2 error: cookie has no effect without http",
		"http\nheader response set A \"max-age=1\"\n" + server: "3 warning: header A: the quotes are sent",
		"http\ncookie a\nroute */a shop\n" + server + fixture.ShopService + "cookie a\n":                            "8 warning: service shop: service default also sets the cookie a",
		"http\ncookie_attributes Secure\n" + server:                                                                 "3 error: cookie_attributes has no effect without cookie",
		"http\ncookie a\nroute */a shop\n" + server + fixture.ShopService + "cookie a\ncookie_attributes Path=/a\n": "",
		"http\ncookie a\nroute a.test shop\n" + server + fixture.ShopService + "cookie a\n":                         "",
	} {
		got := ""
		for _, f := range examined(t, "listen 8080\n"+text) {
			got += fmt.Sprintf("%d %s: %s\n", f.Line, f.Severity, f.What)
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
