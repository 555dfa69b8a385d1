package logs

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// ToJournald reports whether w leads to systemd's journal, which it names to the services
// that it starts (systemd.exec(5), JOURNAL_STREAM). The journal has the time of each line
// and reads its level from a prefix.
func ToJournald(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", s.Dev, s.Ino)
}
