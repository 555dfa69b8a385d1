package daemon

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestAnAddressIsEnoughToStart(t *testing.T) {
	for text, want := range map[string]bool{
		"vip 192.0.2.10/32":                      true,
		"announce route 112\nanycast 192.0.2.10": true,
		"announce exec /bin/true":                true,
		"announce arp":                           false,
	} {
		statements, err := config.ParseReader("conf", strings.NewReader(text+"\n"))
		if err != nil {
			t.Fatal(err)
		}
		file := startFile{Statements: statements}
		if _, got := peekSettings(&config.CommandLine{}, file); got != want {
			t.Errorf("%q: something to do: %v, want %v", text, got, want)
		}
	}
}

func TestCheckOfAnnounceExec(t *testing.T) {
	jail := t.TempDir()
	if err := os.WriteFile(filepath.Join(jail, "take"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	const member = "cluster c\ncluster_key /nonexist\npeers 127.0.0.1\n"
	for _, c := range []struct {
		text, finding string
		want          bool
	}{
		{"chroot " + jail + "\nannounce exec /take", "announce exec", false},
		{"chroot " + jail + "\nannounce exec /bin/true", "announce exec: stat " + jail + "/bin/true", true},
		{"announce exec /bin/true\ntrack link nosuchlink", "track link nosuchlink", true},
	} {
		if got := checkedHere(t, member+c.text+"\n"); strings.Contains(got, c.finding) != c.want {
			t.Errorf("%q: a finding with %q: want %v, got:\n%s", c.text, c.finding, c.want, got)
		}
	}
}
