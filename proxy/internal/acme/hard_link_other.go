//go:build !unix

package acme

import "io/fs"

// isHardLinked reports whether a file has another name. A FileInfo does not tell that here.
func isHardLinked(fs.FileInfo) bool { return false }
