package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"pen/state"
)

// Save writes the settings to a file as Write does, atomically even on power loss: it writes a
// temporary file, syncs and renames it. The mode and, if possible, the owner are kept; a new file
// has mode 0600. A symbolic link is kept and its target replaced. It refuses files that are not
// regular, and another user's link in a world-writable directory.
func Save(path string, v *state.View, l Local, now time.Time) error {
	if err := l.checkPasswordUses(v); err != nil {
		return fmt.Errorf("save %s: %w", path, err)
	}
	return save(path, true, func(w io.Writer, target string) error {
		l := l.forFile(path)
		l.File = target // the original's header names the written file
		return Write(w, v, l, now)
	})
}

// SaveSecret writes a file as Save does, but always with mode 0600.
func SaveSecret(path string, write func(io.Writer) error) error {
	return save(path, false, func(w io.Writer, _ string) error { return write(w) })
}

func save(path string, keep bool, write func(w io.Writer, target string) error) (err error) {
	path, old, err := target(path)
	if err != nil {
		return fmt.Errorf("save: %w", err)
	}
	dir := filepath.Dir(path)
	file, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("save: %w", err)
	}
	defer func() {
		if err != nil {
			file.Close()
			os.Remove(file.Name())
			err = fmt.Errorf("save %s: %w", path, err)
		}
	}()
	if err := write(file, path); err != nil {
		return err
	}
	if old != nil && keep {
		keepOwner(file, old)
		if err := file.Chmod(old.Mode().Perm()); err != nil {
			return err
		}
	}
	if err := file.Sync(); err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return err
	}
	return syncDir(dir)
}

// target resolves a symbolic link and returns the path and the info of the existing file, if any.
func target(path string) (string, os.FileInfo, error) {
	if path == "" {
		return "", nil, errors.New("no file is named")
	}
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return path, nil, nil
	case err != nil:
		return "", nil, err
	}
	if info.Mode()&os.ModeSymlink != 0 {
		if foreignLink(path, info) {
			return "", nil, fmt.Errorf("%s is another user's symbolic link in a world-writable directory", path)
		}
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return "", nil, err
		}
		if info, err = os.Lstat(path); err != nil {
			return "", nil, err
		}
	}
	if !info.Mode().IsRegular() {
		return "", nil, fmt.Errorf("%s is not a regular file", path)
	}
	return path, info, nil
}
