package privileges

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"pen/internal/base/spool"
)

// Denied returns the first of the files that exists but that the user may not read.
func (u *User) Denied(names ...string) (denied string) {
	if u == nil {
		return ""
	}
	u.RunAs(func() {
		for _, name := range names {
			f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe would wait for a writer
			if errors.Is(err, fs.ErrPermission) {
				denied = name
				return
			} else if err == nil {
				f.Close()
			}
		}
	})
	return denied
}

// CheckWritable returns an error if the user can not write a file. With made, root creates a
// missing file before switching user, so only its directory is checked.
func (u *User) CheckWritable(name string, made bool) (err error) {
	if _, missing := os.Stat(name); made && errors.Is(missing, fs.ErrNotExist) {
		return spool.CheckFile(name)
	}
	u.RunAs(func() { err = spool.CheckFile(name) })
	return err
}
