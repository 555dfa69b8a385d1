package preflight

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheDropInForSurviveIsFound(t *testing.T) {
	for _, c := range []struct {
		from, to, unit string
		want           bool
	}{
		{"pen.service", "pen.service", "pen", false},
		{"survive.conf", "pen.service.d/survive.conf", "pen", true},
		{"survive.conf", "pen.service.d/survive.conf", "pen@a", false},
		{"survive.conf", "pen@a.service.d/survive.conf", "pen@a", true},
		{"survive.conf", "pen@.service.d/survive.conf", "pen@a", true},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", "..", "deploy", c.from))
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		file := filepath.Join(dir, c.to)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, text, 0o644); err != nil {
			t.Fatal(err)
		}
		if got := unitGrantsBPF([]string{dir}, c.unit); got != c.want {
			t.Errorf("%s as %s, unit %s: got %t, want %t", c.from, c.to, c.unit, got, c.want)
		}
	}
}
