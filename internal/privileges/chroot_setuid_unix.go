//go:build unix

package privileges

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"
)

// Chroot makes dir the root directory for good. The process must become another
// user after it: root can leave a jail.
func Chroot(dir string) error {
	_, _ = time.Now().Local().Zone() // reads the time zone, which the jail need not have
	if err := os.Chdir(dir); err != nil {
		return fmt.Errorf("chroot %s: %w", dir, err)
	}
	if err := syscall.Chroot("."); err != nil {
		return fmt.Errorf("chroot %s: %w", dir, err)
	}
	if err := os.Chdir("/"); err != nil {
		return fmt.Errorf("chroot %s: %w", dir, err)
	}
	return nil
}

// Become makes the process that user: all threads, real, effective and saved
// ids, no group but the user's own, and no capability but those to keep. It does
// not believe the kernel's word and looks. After an error the process may be
// anything and must end.
//
// Root as the user stays root: what it may do is not the capabilities' doing.
func (u *User) Become(keep ...capability) error {
	if err := u.switchTo(keep); err != nil {
		return fmt.Errorf("run as %s: %w", u.name, err)
	}
	return nil
}

func (u *User) switchTo(keep capabilities) error {
	if os.Geteuid() == 0 {
		if err := u.leaveRoot(keep); err != nil {
			return err
		}
	} else if !u.is() {
		return ErrOnlyRoot
	} // and a user who stays keeps the groups, which only root can drop
	if u.UID == 0 {
		return nil
	}
	if err := keep.apply(); err != nil {
		return err
	}
	if syscall.Setuid(0) == nil {
		return errors.New("root could be regained")
	}
	return nil
}

// leaveRoot changes the ids. Effective capabilities are gone with them.
func (u *User) leaveRoot(keep capabilities) error {
	if u.UID != 0 {
		if err := keep.keepOverSetuid(); err != nil {
			return err
		}
	}
	if err := syscall.Setgroups([]int{u.GID}); err != nil {
		return fmt.Errorf("drop groups: %w", err)
	}
	if err := syscall.Setgid(u.GID); err != nil {
		return fmt.Errorf("set group %d: %w", u.GID, err)
	}
	if err := syscall.Setuid(u.UID); err != nil {
		return fmt.Errorf("set user %d: %w", u.UID, err)
	}
	groups, err := syscall.Getgroups()
	switch {
	case err != nil:
		return err
	case !u.is() || slices.ContainsFunc(groups, func(g int) bool { return g != u.GID }):
		return errors.New("the kernel did not apply the change")
	}
	return nil
}

// is reports whether the process is that user.
func (u *User) is() bool {
	return os.Getuid() == u.UID && os.Geteuid() == u.UID && os.Getgid() == u.GID && os.Getegid() == u.GID
}
