package runas

import (
	"os"
	"path/filepath"
	"testing"

	"pen/test/lib/tier"
)

func TestPathsAfterAnUnknownOption(t *testing.T) {
	tier.NeedRoot(t)
	script := filepath.Join(t.TempDir(), "check")
	if err := os.WriteFile(script, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(script, 65534, 65534); err != nil {
		t.Fatal(err)
	}
	for path, allowed := range map[string]bool{"/bin/true": true, os.DevNull: true, "/health/live": true, script: false, "/tmp/not-there-yet": false} {
		e := entry{user: "root", file: "/bin/sh", args: []string{"-oe", "nounset", path}}
		if _, err := e.command(); (err == nil) != allowed {
			t.Errorf("%s: got %v, want allowed %v", path, err, allowed)
		}
	}
}
