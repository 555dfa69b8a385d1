//go:build unix

package config

import "syscall"

// openFlags keep open from blocking on a pipe without a writer, and a terminal from becoming the
// controlling terminal.
const openFlags = syscall.O_NONBLOCK | syscall.O_NOCTTY
