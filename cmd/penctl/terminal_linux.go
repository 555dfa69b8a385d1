package main

import (
	"os"

	"golang.org/x/sys/unix"
)

// unbufferKeys makes a terminal deliver each key at once and without echo, until restore is called.
// It reports false if in is no terminal, or this process runs in its background.
func unbufferKeys(in *os.File) (restore func(), ok bool) {
	fd := int(in.Fd())
	if group, err := unix.IoctlGetUint32(fd, unix.TIOCGPGRP); err != nil || int(group) != unix.Getpgrp() {
		return nil, false
	}
	before, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return nil, false
	}
	keys := *before
	keys.Lflag &^= unix.ICANON | unix.ECHO
	keys.Cc[unix.VMIN], keys.Cc[unix.VTIME] = 1, 0
	if unix.IoctlSetTermios(fd, unix.TCSETS, &keys) != nil {
		return nil, false
	}
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, before) }, true // the terminal may be gone
}
