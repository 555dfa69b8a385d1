//go:build unix && !solaris && !aix

package durable

import (
	"os"
	"strings"
	"testing"
)

func TestLockErrorNamesTheRequiredOwner(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root may write everywhere")
	}
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o500); err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(dir); err == nil || !strings.Contains(err.Error(), "chown -R ") {
		t.Errorf("got %v", err)
	}
}
