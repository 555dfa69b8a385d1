//go:build !unix

package spool

import (
	"errors"
	"os"
)

// CheckDirWritable returns an error if dir is inaccessible. Write permission is not tested on this
// system.
func CheckDirWritable(dir string) error {
	_, err := os.Stat(dir)
	return errors.Unwrap(err)
}
