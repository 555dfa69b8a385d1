// Package unixsocket frees the path of a Unix socket that a dead process has left behind.
package unixsocket

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"
)

// RemoveStale removes the socket at path if nobody listens on it. A socket that may be in use, and
// any other kind of file, stay; the error then is syscall.EADDRINUSE, with the reason.
func RemoveStale(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // bind will report any problem
	}
	if info.Mode().Type() != fs.ModeSocket {
		return inUse("the file exists and is not a socket")
	}
	c, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		c.Close()
		return inUse("another process listens on it")
	}
	// Only ECONNREFUSED means that no process listens. A full backlog, for example, gives another
	// error.
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return inUse(err.Error())
	}
	return os.Remove(path)
}

func inUse(why string) error { return fmt.Errorf("%w: %s", syscall.EADDRINUSE, why) }
