package firststart

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNothingIsAskedIfTheDirectoryCannotBeMade(t *testing.T) {
	d := newDesk(t)
	d.cfg.Args = []string{"--init", "-F", filepath.Join(filepath.Dir(d.file), "below", "pen.conf")}
	d.cfg.In = strings.NewReader("\n\n10.0.1.1\n\n")
	if err := Run(t.Context(), d.cfg); !errors.Is(err, fs.ErrNotExist) || d.out.Len() > 0 {
		t.Errorf("got %v after %q, want the missing directory and no question", err, &d.out)
	}
}

func TestNothingIsAskedIfTheDirectoryIsNotWritable(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root may write anywhere")
	}
	d := newDesk(t)
	if err := os.Mkdir(filepath.Dir(d.file), 0o555); err != nil {
		t.Fatal(err)
	}
	d.cfg.In = strings.NewReader("\n\n10.0.1.1\n\n")
	err := Run(t.Context(), d.cfg)
	if err == nil || !strings.Contains(err.Error(), "run this as root") || d.out.Len() > 0 {
		t.Errorf("got %v after %q, want the advice and no question", err, &d.out)
	}
}

func TestAnAbandonedDialogueLeavesNoDirectory(t *testing.T) {
	d := newDesk(t)
	d.cfg.In = strings.NewReader("")
	if err := Run(t.Context(), d.cfg); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want %v", err, ErrMissing)
	}
	d.leftNothing()
}
