//go:build !windows && (!unix || solaris || aix)

package durable

import (
	"errors"
	"fmt"
	"os"
)

func Lock(dir string) (*os.File, error) {
	return nil, fmt.Errorf("lock %s: %w", dir, errors.ErrUnsupported)
}

func syncDir(*os.Root) error { return errors.ErrUnsupported }
