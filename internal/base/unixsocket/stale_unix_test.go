//go:build unix

package unixsocket

import (
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyAStaleSocketIsRemoved(t *testing.T) {
	t.Chdir(t.TempDir()) // the path of a socket must be short
	listen := func(path string) *net.UnixListener {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
		if err != nil {
			t.Fatal(err)
		}
		l.SetUnlinkOnClose(false)
		return l
	}
	listen("stale").Close()
	defer listen("live").Close()
	if err := errors.Join(os.WriteFile("file", nil, 0o600), os.Symlink("stale", "link")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ path, refusal string }{
		{"missing", ""},
		{"link", "is not a socket"},
		{"file", "is not a socket"},
		{"live", "another process listens"},
		{"stale", ""},
	} {
		err := RemoveStale(c.path)
		_, gone := os.Lstat(c.path)
		switch {
		case c.refusal == "" && (err != nil || gone == nil):
			t.Errorf("%s: got %v, want the path free", c.path, err)
		case c.refusal != "" && (!errors.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), c.refusal) || gone != nil):
			t.Errorf("%s: got %v, and %v for the file; want it to stay, because %s", c.path, err, gone, c.refusal)
		}
	}
}
