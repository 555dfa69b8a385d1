//go:build unix && !solaris && !aix

package durable

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Lock takes the directory for this process, until the file is closed or the
// process ends.
func Lock(dir string) (*os.File, error) {
	f, err := OpenLock(dir)
	if err != nil {
		return nil, err
	}
	if err := AcquireLock(f, dir); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// OpenLock opens the lock of a directory without taking it, for a process that will not find the
// directory by its path later on.
func OpenLock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w: its files have to belong to the user that pen runs as: chown -R %d:%d %s", err, os.Geteuid(), os.Getegid(), dir)
	}
	return f, err
}

// AcquireLock is the second half of Lock.
func AcquireLock(f *os.File, dir string) error {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		pid, _ := io.ReadAll(io.NewSectionReader(f, 0, 32))
		return fmt.Errorf("%s is in use by process %s", dir, strings.TrimSpace(string(pid)))
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	// The number is for people only; the lock counts.
	if f.Truncate(0) == nil {
		_, _ = f.WriteAt(fmt.Appendln(nil, os.Getpid()), 0)
	}
	return nil
}

// Unlock lets another process take the directory. The file stays open, for AcquireLock.
func Unlock(f *os.File) error { return syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }

func syncDir(root *os.Root) error {
	d, err := root.Open(".")
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Sync()
}
