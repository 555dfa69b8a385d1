package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyTheOwnFileNamesTheAnnouncingProgram(t *testing.T) {
	file := filepath.Join(t.TempDir(), "more.conf")
	if err := os.WriteFile(file, []byte("announce exec /bin/true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := ParseIncluded(file); err == nil || !strings.Contains(err.Error(), "announce can name a program only in this node's own file") {
		t.Errorf("included through the control port: %v", err)
	}
}
