//go:build linux

package process

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// TestManualHasTheDefaults gives a new pen each default that the manual names: nothing changes.
func TestManualHasTheDefaults(t *testing.T) {
	t.Parallel()
	pages := strings.Join(slices.Sorted(maps.Values(config.ReferencePages())), "")
	rows := regexp.MustCompile(`Syntax: +(\[no\] )?(\w+).*\nDefault: +(.+?)(?: \(.*)?\nScope:.*\nApplied by: (?:apply|reload), command`).FindAllStringSubmatch(pages, -1)
	if len(rows) < 80 {
		t.Fatalf("got %d defaults, want 80 at least", len(rows))
	}
	d := serve(t, "{listen}", "{a}")
	for _, row := range rows {
		negatable, word, value := row[1] != "", row[2], row[3]
		switch {
		case word == "http_connect", word == "resolve":
			continue // their defaults depend on other settings, or on the state level, so a command stores a decision
		case value == "unset" && !negatable:
			continue
		case value == "on":
			value = ""
		case negatable && (value == "off" || value == "unset"):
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

func TestAStartWarnsOfAProbableMistake(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]bool{"-f": true, "5000": false} {
		log := serve(t, "-c", value, "{listen}", "{a}").Stderr()
		if strings.Contains(log, "accepted for compatibility, but probably a mistake: ") != want {
			t.Errorf("-c %s: want a warning: %v, got\n%s", value, want, log)
		}
	}
}
