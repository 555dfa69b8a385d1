//go:build unix

package acme

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlySmallPlainFilesAreRead(t *testing.T) {
	root, linked := t.TempDir(), t.TempDir()
	in := func(name string) string { return filepath.Join(root, Path, name) }
	if err := errors.Join(
		os.MkdirAll(in("dir"), 0o755), os.WriteFile(in("a-Z_9"), []byte("answer"), 0o644), os.WriteFile(in("key.pem"), []byte("x"), 0o644),
		os.WriteFile(in("../above"), []byte("x"), 0o644), os.WriteFile(in("large"), make([]byte, maxAnswer+1), 0o644),
		os.Link(in("../above"), in("hard")),
		os.Symlink("a-Z_9", in("link")), syscall.Mkfifo(in("pipe"), 0o644), os.Symlink(in(".."), filepath.Join(linked, ".well-known")),
	); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(root, "a-Z_9"); string(got) != "answer" || err != nil {
		t.Errorf("Read = %q, %v; want the answer", got, err)
	}
	for _, token := range []string{"", "missing", "dir", "key.pem", "../above", "dir/../a-Z_9", "large", "link", "hard", "pipe"} {
		if got, err := Read(root, token); err == nil {
			t.Errorf("Read(%q) = %q, want an error", token, got)
		}
	}
	if _, err := Read(in("missing"), "a-Z_9"); err == nil || errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the web root: %v, want an error that is worth telling", err)
	}
	if got, err := Read(linked, "a-Z_9"); err == nil {
		t.Errorf("by a link out of the web root: %q, want an error", got)
	}
}
