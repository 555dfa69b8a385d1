//go:build linux

package process

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestManualHasTheDefaults gives a new pen each default that the manual names: nothing changes.
func TestManualHasTheDefaults(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^### (\\w+)\n(?:\n|[^#\n].*\n)*?Default: `(\\w+)`").FindAllStringSubmatch(string(page), -1)
	if len(rows) < 14 {
		t.Fatalf("got %d defaults, want 14 at least", len(rows))
	}
	d := serve(t, "{listen}", "{a}")
	for _, row := range rows {
		word, value := row[1], row[2]
		switch value {
		case "on":
			value = ""
		case "off":
			word, value = "no "+word, ""
		}
		if got := d.ask(strings.TrimSpace(word + " " + value)); strings.HasPrefix(got, "error") || value != "" && value != "auto" && got != "" && !strings.Contains(got, value) {
			t.Errorf("%s %s: %s", word, value, got)
		}
		if got := d.ask("diff"); got != "no difference\n" {
			t.Errorf("%s is not %s by default:\n%s", word, value, got)
		}
	}
}
