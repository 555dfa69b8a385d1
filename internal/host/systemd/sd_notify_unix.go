//go:build unix

package systemd

import (
	"fmt"
	"log/slog"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// NewNotifier finds the service manager that has started this process; nil: there
// is none that listens. It is called once, before the jail, which has no such
// socket. The variable is taken out of the environment: it is not meant for the
// programs that this process starts.
func NewNotifier(log *slog.Logger) *Notifier {
	name, ok := os.LookupEnv(notifySocketEnv)
	_ = os.Unsetenv(notifySocketEnv)
	if !ok || name == "" {
		return nil
	}
	s, err := dialSDNotify(name)
	if err != nil {
		log.Warn("cannot notify systemd", "err", err)
		return nil
	}
	return s
}

// dialSDNotify takes a path, or a name after @ that is in no directory.
func dialSDNotify(name string) (*Notifier, error) {
	if name[0] != '/' && name[0] != '@' {
		return nil, fmt.Errorf("%s is %q: neither a path nor a name after @", notifySocketEnv, name)
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: name, Net: "unixgram"})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", notifySocketEnv, err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", notifySocketEnv, err)
	}
	send := func(text string) (err error) {
		// The socket does not block, and nobody waits here until it has room.
		if failed := raw.Write(func(fd uintptr) bool {
			_, err = unix.Write(int(fd), []byte(text))
			return true
		}); failed != nil {
			return failed
		}
		return err
	}
	return &Notifier{send: send, name: name, now: monotonic}, nil
}

// monotonic is the clock by which the service manager orders what it hears.
func monotonic() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("no monotonic clock: " + err.Error()) // every Unix has it
	}
	return ts.Nano() / 1000
}
