//go:build !linux

package runas

import (
	"errors"
	"fmt"
	"io"
)

var errOnlyLinux = fmt.Errorf("only on Linux can programs run as another user: %w", errors.ErrUnsupported)

func checkWriters(string, uint32) error { return errOnlyLinux }

func spawn(string) (io.ReadWriteCloser, func(), error) { return nil, nil, errOnlyLinux }
