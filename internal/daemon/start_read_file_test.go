package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestAStartWithoutAListenerNamesTheCommentThatHidesIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pen.conf")
	if err := os.WriteFile(file, []byte("# shop\rlisten 8080\rserver a 127.0.0.1:9\r"), 0o600); err != nil {
		t.Fatal(err)
	}
	line, err := config.ParseArgs([]string{"-f", "-F", file})
	if err != nil {
		t.Fatal(err)
	}
	var stderr strings.Builder
	err = Run(t.Context(), Config{Line: line, Stderr: &stderr})
	if want := `"listen 8080" is part of the comment`; !errors.Is(err, ErrNothingToDo) || !strings.Contains(stderr.String(), want) {
		t.Errorf("got %v after %q, want %v after %q", err, stderr.String(), ErrNothingToDo, want)
	}
}
