package program

import (
	"os"
	"path/filepath"
	"testing"
)

// TestOnlySafetyIsTakenBack: a program that is as likely to go as others, or likelier, stays so.
func TestOnlySafetyIsTakenBack(t *testing.T) {
	for own, want := range map[string]string{"-900\n": "0", "0\n": "0\n", "300\n": "300\n"} {
		proc := t.TempDir()
		for _, who := range []string{"self", "7"} {
			if err := os.MkdirAll(filepath.Join(proc, who), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(proc, who, "oom_score_adj"), []byte(own), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		resetOOMScoreIn(proc, 7)
		if got, err := os.ReadFile(filepath.Join(proc, "7", "oom_score_adj")); string(got) != want {
			t.Errorf("pen has %q: its program has %q, %v, want %q", own, got, err, want)
		}
	}
}
