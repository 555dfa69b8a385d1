package config

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseTrack(t *testing.T) {
	for text, want := range map[string]Track{
		"8008 http /primary":       {Address: "127.0.0.1:8008", Check: "http /primary"},
		"[::1]:53 dns localhost":   {Address: "[::1]:53", Check: "dns localhost"},
		"::1:53 tcp":               {Address: "[::1]:53", Check: "tcp"},
		"db.test:5432 postgres":    {Address: "db.test:5432", Check: "postgres"},
		"/run/redis.sock redis":    {Address: "/run/redis.sock", Check: "redis"},
		`exec /bin/sh -c a\x20b;c`: {Check: "exec /bin/sh", Args: []string{"-c", "a b;c"}},
		"link eth1":                {Link: "eth1"},
	} {
		want.Text = text
		got, _, err := parseTrack(strings.Fields(text))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got)\n%s", text, err, diff)
		}
	}
}

func FuzzParseTrack(f *testing.F) {
	for _, seed := range []string{"8008 http /primary", `exec /a b\x20`, "link a", "[::1]:1 tcp", ": tcp"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		words := strings.Fields(text)
		track, at, err := parseTrack(words)
		if err == nil && (track.Link == "") == (track.Check == "") || at > len(words) {
			t.Errorf("got %+v, word %d, %v", track, at, err)
		}
	})
}

func TestATracksSummaryHasNoSecret(t *testing.T) {
	for line, want := range map[string]string{
		`6379 tcp AUTH\x20s3cr3t\r\n +OK`: "6379 tcp",
		"8080 http /up?key=s3cr3t 200":    "8080 http /up",
		"5432 postgres primary":           "5432 postgres primary",
		"link eth1":                       "link eth1",
		"exec /etc/pen/check s3cr3t":      "exec /etc/pen/check (hidden)",
	} {
		track, _, err := parseTrack(strings.Fields(line))
		if got := track.Summary(); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", line, got, err, want)
		}
	}
}
