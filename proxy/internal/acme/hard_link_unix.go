//go:build unix

package acme

import (
	"io/fs"
	"syscall"
)

// isHardLinked reports whether a file has another name, which may be that of a secret.
func isHardLinked(file fs.FileInfo) bool {
	stat, ok := file.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink > 1
}
