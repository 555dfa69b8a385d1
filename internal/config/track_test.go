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

func TestAddressNeedsNoListener(t *testing.T) {
	for _, more := range []string{"", "track 8008 http /primary\ntrack_expect one\n", "track 5432 postgres primary\ntrack_user ann\ntrack link eth1\n"} {
		if r := checked(t, shop+more); len(r) != 0 {
			t.Errorf("%q: got %v", more, r)
		}
	}
}

func TestCheckFindsInTracks(t *testing.T) {
	for conf, want := range map[string]string{
		shop + "server 0 address 10.0.1.1 port 80\n":                 "error: no listener",
		goodConf80 + "track 80 tcp\n":                                "3:1: error: track: only in a cluster",
		"cluster a\ncluster_key k\npeers 10.0.0.1\ntrack 80 tcp\n":   "4:1: error: track decides which node holds the virtual addresses, and there is none",
		shop + "track http /up\n":                                    "5:7: error: track: the port is missing before http",
		shop + "track 80\n":                                          "error: track: a check is one of tcp,",
		shop + "track 70000 tcp\n":                                   `5:7: error: track: "70000" is not a port`,
		shop + "track 80 none\n":                                     "5:10: error: track: none checks nothing",
		shop + "track 80 exec /bin/true\n":                           "error: track: exec takes no port",
		shop + "track exec check\n":                                  `5:12: error: track: exec: "check" is not the absolute path`,
		shop + "track exec /bin/true a\\x00\n":                       "5:22: error: track: a\\x00: an argument cannot contain a zero byte",
		shop + "track link a b\n":                                    "error: track: link takes the name of one interface",
		shop + "track 10.0.0.10:80 tcp\n":                            "5:1: error: track 10.0.0.10:80 tcp asks the virtual address",
		shop + "track 80 tcp\ntrack 80 tcp\n":                        "6:1: error: track 80 tcp is given twice",
		shop + strings.Repeat("track 80 tcp\n", MaxTracks+1):         "37:1: error: more than 32 track lines",
		shop + "track_fall 3\n":                                      "5:1: error: track_fall has no effect without track",
		shop + "track 80 tcp\ntrack_user ann\n":                      "6:1: error: track_user has no effect without a mysql",
		shop + "track 5432 postgres primary\ntrack_all_down serve\n": "5:1: error: with track_all_down serve, clients reach a standby",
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
