//go:build unix

package daemon

import "golang.org/x/sys/unix"

// allowCore raises the soft limit on core files to the hard limit.
func allowCore() {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_CORE, &limit) == nil {
		limit.Cur = limit.Max
		_ = unix.Setrlimit(unix.RLIMIT_CORE, &limit)
	}
}
