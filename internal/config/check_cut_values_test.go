package config

import (
	"strings"
	"testing"
)

// warningsWith counts the warnings about a valid file that contain part.
func warningsWith(t *testing.T, text, part string) (n int) {
	t.Helper()
	statements := read(t, text)
	for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
		if f.Severity == SeverityWarning && f.Line > 0 && strings.Contains(f.What, part) {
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
