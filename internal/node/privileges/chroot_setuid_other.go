//go:build !unix

package privileges

import (
	"errors"
	"fmt"
)

func Chroot(dir string) error { return fmt.Errorf("chroot %s: %w", dir, errors.ErrUnsupported) }

func (u *User) Become(...capability) error {
	return fmt.Errorf("run as %s: %w", u.name, errors.ErrUnsupported)
}
