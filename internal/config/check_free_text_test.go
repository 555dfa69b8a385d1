package config

import (
	"strings"
	"testing"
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
