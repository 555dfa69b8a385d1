package durable

import "golang.org/x/sys/unix"

// Space is how much of the file system of a directory this process can still write, and how large
// it is.
func Space(dir string) (free, size uint64, ok bool) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Blocks == 0 {
		return 0, 0, false
	}
	return st.Bavail * uint64(st.Bsize), st.Blocks * uint64(st.Bsize), true
}
