//go:build unix

package spool

import "golang.org/x/sys/unix"

// CheckDirWritable reports why this process can not make a file in a directory.
func CheckDirWritable(dir string) error { return unix.Access(dir, unix.W_OK|unix.X_OK) }
