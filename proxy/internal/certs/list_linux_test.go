package certs

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"

	"pen/state"
)

// Whoever opened the pipe would wait for a writer.
func TestDirectoryGivesLinksButNoPipes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := errors.Join(syscall.Mkfifo(dir+"/pipe.pem", 0o600), os.Symlink("elsewhere", dir+"/link.pem")); err != nil {
		t.Fatal(err)
	}
	if got, want := Files(&state.Service{TLS: state.TLS{Certificate: dir}}), []string{dir + "/link.pem"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
