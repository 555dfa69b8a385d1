package web

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAWrongCertificateFileIsRefusedUnread(t *testing.T) {
	file := filepath.Join(t.TempDir(), "web.pem")
	for size, want := range map[int]string{
		maxCertificateFile:     "failed to find any PEM data",
		maxCertificateFile + 1: "is longer than 4194304 bytes",
	} {
		if err := os.WriteFile(file, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readCertificate(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d bytes: got %v, want %q", size, err, want)
		}
	}
	if _, err := readCertificate(os.DevNull); err == nil || !strings.Contains(err.Error(), "is not a regular file") {
		t.Errorf("a device: got %v, want a refusal", err)
	}
}
